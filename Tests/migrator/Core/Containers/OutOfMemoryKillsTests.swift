import MigratorCore
import Testing

@Suite struct OutOfMemoryKillsTests {
    private static let killed = OutOfMemoryKills.killed
    private var kills = OutOfMemoryKills()

    /// As Linux 6.12 logs it, with shorter IDs.
    private func kill(of process: Int) -> String {
        """
        oom-kill:constraint=CONSTRAINT_NONE,nodemask=(null),cpuset=docker-f9591d91.scope,mems_allowed=0,\
        global_oom,task_memcg=/system.slice/docker-6fe4fdab.scope,task=python3,pid=\(process),uid=0
        Out of memory: Killed process \(process) (python3) total-vm:1694804kB, anon-rss:1680312kB

        """
    }

    private mutating func verdicts(_ states: AppContainer.State..., of id: String = "6fe4fdab") -> [Bool] {
        states.map { kills.explain(AppContainer(id: id, app: "grower", incarnation: 1, state: $0)) }
    }

    @Test mutating func onlyTheVictimIsOutOfMemory() {
        kills.read(kill(of: 7194))
        #expect(verdicts(Self.killed, of: "f9591d91") == [false])
        // Docker notices the exit later than the kernel logs the kill.
        #expect(verdicts(.running, Self.killed, Self.killed) == [false, true, true])
    }

    @Test mutating func oneKillExplainsOneExit() {
        let first = kill(of: 7194)
        kills.read(first)
        #expect(verdicts(Self.killed, .running) == [true, false])
        kills.read(first)
        #expect(verdicts(Self.killed, .running) == [false, false])
        kills.read(first + kill(of: 7680))
        #expect(verdicts(Self.killed) == [true])
    }
}
