import OCICore
import Testing

struct ProcessFilesTests {
    /// A container whose first process is 100. Docker's own process beside it is 90.
    private struct Container: KernelView {
        var processes: [Int32: (state: String, parent: Int, start: Int)] = [100: ("S", 90, 600), 101: ("S", 100, 700)]

        /// Process 999 has just ended.
        var hasCommand: Bool { hasCommand(besides: 100, among: processes.keys + [999], since: 500) }

        func read(_ path: String) throws(RuntimeError) -> String {
            guard let (id, found) = processes.first(where: { path == "/proc/\($0.key)/stat" }) else {
                throw RuntimeError("\(path) is missing")
            }
            return "\(id) (a) b) \(found.state) \(found.parent)\(String(repeating: " 0", count: 17)) \(found.start) 0"
        }

        func target(of link: String) -> String? { nil }
        func status(of path: String) -> FileStatus? { nil }
        func names(in folder: String) -> [String] { [] }
        func mount(ofFolder path: String) -> String { "" }
    }

    @Test func aCommandCountsUntilItHasEnded() {
        var container = Container()
        #expect(!container.hasCommand)
        container.processes[200] = ("S", 90, 500)
        #expect(container.hasCommand)
        container.processes[200]?.state = "Z"
        #expect(!container.hasCommand)
    }

    @Test func anOldShellAndItsNewChildrenDoNotCount() {
        var container = Container()
        container.processes[200] = ("S", 90, 499)
        container.processes[201] = ("R", 200, 800)
        #expect(!container.hasCommand)
    }
}
