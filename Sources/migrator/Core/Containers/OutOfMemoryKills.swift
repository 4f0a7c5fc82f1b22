/// The containers in which the kernel has killed a process for memory, by the kernel's log.
///
/// Docker reads that from the container's cgroup. On a device that is short of memory it is often too late for that, as
/// systemd has removed the empty cgroup.
public struct OutOfMemoryKills: Sendable {
    /// How Docker shows a container that SIGKILL has ended.
    public static let killed = AppContainer.State.exited(137)

    private enum Phase { case logged, exited, restarted }

    /// By line of the log, which has the process ID.
    private var kills: [String: Phase] = [:]

    public init() {}

    /// - Parameter log: all that `dmesg --notime` prints.
    public mutating func read(_ log: String) {
        let lines = log.split(separator: "\n").filter { $0.hasPrefix("oom-kill:") }.map(String.init)
        kills = Dictionary(uniqueKeysWithValues: Set(lines).map { ($0, kills[$0] ?? .logged) })
    }

    /// Whether such a kill has ended the container. One kill explains one exit, so pass running containers too.
    public mutating func explain(_ container: AppContainer) -> Bool {
        var isExplained = false
        for (line, phase) in kills where phase != .restarted && Self.isVictim(container, in: line) {
            if container.state == Self.killed {
                kills[line] = .exited
                isExplained = true
            } else if phase == .exited {
                kills[line] = .restarted
            }
        }
        return isExplained
    }

    /// The line also names the cgroup of the process that has asked for memory.
    private static func isVictim(_ container: AppContainer, in line: String) -> Bool {
        line.split(separator: ",").contains { $0.hasPrefix("task_memcg=") && $0.contains(container.id) }
    }
}
