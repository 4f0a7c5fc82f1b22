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

    @Test func aProcessFromAnotherKernelHasTwoVDSOs() {
        let areas = MemoryArea.all(
            in: """
                10000-12000 r-xp 00000000 00:00 0 [vdso]
                20000-22000 r-xp 00000000 00:00 0
                30000-32000 r-xp 00000000 00:00 0
                """)
        let (pageSize, firstVDSO): ([UInt], [UInt]) = ([6, 33], [33, 0x30000])
        let vdso = VDSOAreas(among: areas, auxiliaryVector: (pageSize + firstVDSO + [0, 0]).flatMap(\.nativeBytes))
        #expect([0x10000, 0x12000, 0x20000, 0x31FFF].map { vdso.contains($0) } == [true, false, false, true])
        #expect(vdso.contains(threadAt: "-1 0x7ffc0000 0x30010\n"))
        #expect(vdso.contains(threadAt: "228 0x2 0x1 0x0 0x0 0x0 0x0 0x7ffc0000 0x10010\n"))
        #expect(!vdso.contains(threadAt: "7 0x10010 0x1 0x0 0x0 0x0 0x0 0x10010 0x20010\n"))
        #expect(!vdso.contains(threadAt: "running\n"))
        #expect(!VDSOAreas(among: areas, auxiliaryVector: []).contains(0x30010))
    }

    @Test func breakpointsReplaceReturnsAndSystemCalls() {
        let (nop, ret, svc, brk): (UInt32, UInt32, UInt32, UInt32) = (
            0xD503_201F, 0xD65F_03C0, 0xD400_0001, 0xD420_0000
        )
        let code = [nop, svc, nop, ret].flatMap(\.nativeBytes)
        #expect(VDSOAreas.withBreakpoints(code) == [nop, brk, nop, brk].flatMap(\.nativeBytes))
    }
}
