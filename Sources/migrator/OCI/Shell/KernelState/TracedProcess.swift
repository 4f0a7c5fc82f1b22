import CSystemCalls
import Glibc
import OCICore

/// The memory of another process.
struct ProcessMemory {
    let file: Descriptor

    init(_ process: Int32, _ flags: Int32 = O_RDWR) throws {
        file = try Descriptor(
            open("/proc/\(process)/mem", flags | O_CLOEXEC), "the memory of a process can't be opened")
    }

    func read(_ count: Int, at address: UInt) throws -> [UInt8] {
        guard let bytes = file.read(limit: count, at: Int(bitPattern: address)), bytes.count == count else {
            throw RuntimeError(failed: "the memory of a process can't be read")
        }
        return bytes
    }

    /// - Returns: what was there.
    @discardableResult
    func swap(_ bytes: [UInt8], at address: UInt) throws -> [UInt8] {
        let before = try read(bytes.count, at: address)
        guard pwrite(file.number, bytes, bytes.count, Int(bitPattern: address)) == bytes.count else {
            throw RuntimeError(failed: "the memory of a process can't be changed")
        }
        return before
    }
}

/// A process that makes system calls for the runtime. Use it only within ``ControlGroup/whileTraced(_:)``.
struct TracedProcess {
    private enum Request: Int {
        case proceed = 7, step = 9, toSystemCall = 24, getRegisters = 0x4204, setRegisters, seize, interrupt,
            getMask = 0x420A, setMask
    }

    /// The registers of a thread: how many there are, and the places of those for a system call.
    private enum Register {
        #if arch(arm64)
            static let (count, next, call, result, arguments) = (34, 32, 8, 0, [0, 1, 2, 3, 4, 5])
            static let (instruction, interruptedCall): ([UInt8], Int?) = ([1, 0, 0, 0xD4], nil)
        #else
            static let (count, next, call, result, arguments) = (27, 16, 10, 10, [14, 13, 12, 7, 9, 8])
            static let (instruction, interruptedCall): ([UInt8], Int?) = ([0x0F, 5], 15)
        #endif
    }

    private static let allThreads: Int32 = 0x4000_0000
    /// Two kinds of stop, as ``nextStop()`` tells them.
    private static let atSystemCall: Int32 = 0x85
    private static let atInterrupt: Int32 = 0x80
    /// Reading the clock takes about a hundred instructions, and begins anew if the clock ticks meanwhile.
    private static let mostSteps = 1_000

    let id: Int32

    /// CRIU may still trace the thread. One that is ending has no program any more.
    static func seize(_ thread: Int32) throws {
        let (marksSystemCalls, suspendsFilter) = (1, 0x20_0000)
        try waitUntil("stopping a process") {
            systemCall(SYS_ptrace, Request.seize.rawValue, thread, 0, marksSystemCalls | suspendsFilter) == 0
                || !files.exists("/proc/\(thread)/exe")
        }
        systemCall(SYS_ptrace, Request.interrupt.rawValue, thread, 0, 0)
    }

    /// - Parameter arguments: numbers, and at most once bytes, which stand for their address.
    /// - Returns: its result; a negative error.
    @discardableResult
    func call(_ number: Int32, _ arguments: any CallArgument...) throws -> Int {
        let before = try registersAtStop()
        guard before.count == Register.count else { throw RuntimeError("a process is a program for 32 bits") }
        let (areas, memory) = (try files.areas(of: id), try ProcessMemory(id))
        guard let scratch = areas.first(where: { $0.rights == "rw-p" })?.range.lowerBound else {
            throw RuntimeError("a process has no memory of its own")
        }
        var changed = before
        (changed[Register.next], changed[Register.call]) = (try instruction(in: areas, memory), Int(number))
        if let place = Register.interruptedCall { changed[place] = -1 }
        for (place, argument) in zip(Register.arguments, arguments) {
            changed[place] = argument as? Int ?? Int(scratch)
        }
        let covered = try arguments.lazy.compactMap { $0 as? [UInt8] }.first.map { try memory.swap($0, at: scratch) }
        let mask = try blockSignals()
        try setRegisters(changed)
        // It stops before and after the call.
        for _ in 1...2 { try run(.toSystemCall, until: Self.atSystemCall) }
        let result = try registers()[Register.result]
        try stopBeforeItsProgram()
        try setRegisters(before)
        try trace(.setMask, 8, mask)
        if let covered { try memory.swap(covered, at: scratch) }
        return result
    }

    /// Whether the kernel will go on with a call in which the thread has waited.
    var continuesCall: Bool {
        get throws {
            let registers = try registersAtStop()
            return registers.count == Register.count && registers[Register.result] == InterruptedWait.continued
        }
    }

    /// Whether the thread is about to make the call again. CRIU has set a main thread back to the call's instruction.
    func repeats(_ wait: InterruptedWait) throws -> Bool {
        let registers = try registersAtStop()
        guard registers.count == Register.count else { return false }
        let isSetBack = registers[Register.next] + Register.instruction.count == Int(bitPattern: wait.next)
        return registers[Register.result] == (isSetBack ? wait.call.rawValue : InterruptedWait.repeated)
    }

    /// Those of the call that the thread has stopped in.
    var arguments: [UInt] {
        get throws {
            let registers = try registers()
            return Register.arguments.map { UInt(bitPattern: registers[$0]) }
        }
    }

    /// Has the thread make the call again when it goes on.
    func prepare(_ wait: InterruptedWait, with arguments: [UInt]) throws {
        guard let place = Register.interruptedCall else { return }
        var registers = try registers()
        registers[place] = wait.call.rawValue
        registers[Register.result] = InterruptedWait.repeated
        registers[Register.next] = Int(bitPattern: wait.next)
        for (place, argument) in zip(Register.arguments, arguments) { registers[place] = Int(bitPattern: argument) }
        try setRegisters(registers)
    }

    /// Ends the call before which the thread stands, if that is a ``RestartedWait``.
    func endRestartedWait() throws {
        var registers = try registersAtStop()
        guard registers.count == Register.count,
            let result = RestartedWait.result(ofCall: registers[Register.call], arguments: try arguments),
            try ProcessMemory(id).read(Register.instruction.count, at: UInt(bitPattern: registers[Register.next]))
                == Register.instruction
        else { return }
        registers[Register.result] = result
        registers[Register.next] += Register.instruction.count
        try setRegisters(registers)
    }

    /// Lets the thread run until it has returned to its program, of which it runs no instruction.
    func step(outOf vdso: VDSOAreas) throws {
        var registers = try registersAtStop()
        guard registers.count == Register.count else { return }
        var isInside: Bool { vdso.contains(UInt(bitPattern: registers[Register.next])) }
        // Each step ends with SIGTRAP. If that were blocked, the kernel would remove the program's handler for it.
        let mask = try blockSignals(except: SIGTRAP)
        for _ in 1...Self.mostSteps where isInside {
            #if arch(arm64)
                try runToExit(of: vdso)
                // A signal's handler returns through the vDSO, with a call that changes the mask.
                if try self.registers()[Register.call] == SYS_rt_sigreturn { break }
            #endif
            try run(.step, until: SIGTRAP)
            registers = try self.registers()
        }
        try stopBeforeItsProgram()
        try trace(.setMask, 8, mask)
        if isInside { throw RuntimeError("the app is reading the clock") }
    }

    /// With single steps, a slow ARM device would never read its clock between two ticks.
    private func runToExit(of vdso: VDSOAreas) throws {
        let memory = try ProcessMemory(id)
        let originals = try vdso.ranges.map {
            (start: $0.lowerBound, code: try memory.read($0.count, at: $0.lowerBound))
        }
        defer { for (start, code) in originals { _ = try? memory.swap(code, at: start) } }
        for (start, code) in originals { try memory.swap(VDSOAreas.withBreakpoints(code), at: start) }
        try run(.proceed, until: SIGTRAP)
    }

    /// Lets threads enter the calls that they would go on with or repeat, and interrupts these again. A call that ends
    /// in between keeps its result.
    static func whileWaiting(_ threads: [TracedProcess], _ work: () -> Void) throws {
        let masks = try threads.map { try $0.blockSignals() }
        defer { for (thread, mask) in zip(threads, masks) { try? thread.trace(.setMask, 8, mask) } }
        for thread in threads {
            try thread.run(.toSystemCall, until: Self.atSystemCall)
            try thread.trace(.toSystemCall, 0, 0)
        }
        for thread in threads {
            // It is asleep, or has stopped after the call. If not, the work just finds less.
            try? waitUntil("waiting", seconds: 1) {
                ["S", "t"].contains(try files.figures(of: "/proc/\(thread.id)/task/\(thread.id)").first)
            }
        }
        work()
        for thread in threads {
            try thread.trace(.interrupt, 0, 0)
            _ = try thread.nextStop()
            try thread.stopBeforeItsProgram()
        }
    }

    /// - Returns: the mask from before.
    private func blockSignals(except signal: Int32? = nil) throws -> [UInt8] {
        var mask = [UInt8](repeating: 0, count: 8)
        try mask.withUnsafeMutableBytes { try trace(.getMask, 8, $0) }
        let open: UInt64 = signal.map { 1 << ($0 - 1) } ?? 0
        try trace(.setMask, 8, (~open).nativeBytes)
        return mask
    }

    /// Only from this kind of stop does the kernel repeat the call in which the process had waited.
    private func stopBeforeItsProgram() throws {
        try trace(.interrupt, 0, 0)
        try run(.proceed, until: Self.atInterrupt)
    }

    private func registersAtStop() throws -> [Int] {
        var found: [Int] = []
        try waitUntil("stopping a process") {
            found = (try? registers()) ?? []
            return !found.isEmpty
        }
        waitpid(id, nil, Self.allThreads | WNOHANG)
        return found
    }

    /// The address of one that makes a system call. The kernel's own functions in each process have it.
    private func instruction(in areas: [MemoryArea], _ memory: ProcessMemory) throws -> Int {
        guard let range = areas.first(where: { $0.path == "[vdso]" && $0.rights == "r-xp" })?.range,
            let code = memory.file.read(limit: range.count, at: Int(range.lowerBound)),
            let place = code.indices.first(where: { code[$0...].starts(with: Register.instruction) })
        else { throw RuntimeError("a process has no vDSO that makes a system call") }
        return Int(range.lowerBound) + place
    }

    private func trace(_ request: Request, _ first: Int, _ second: any CallArgument) throws {
        try checked(
            systemCall(SYS_ptrace, request.rawValue, id, first, second), "a process can't be traced (\(request))")
    }

    /// - Returns: how many of them the kernel has used.
    @discardableResult
    private func exchange(_ request: Request, _ registers: inout [Int]) throws -> Int {
        try registers.withUnsafeMutableBytes { bytes in
            var place = iovec(iov_base: bytes.baseAddress, iov_len: bytes.count)
            try withUnsafeMutableBytes(of: &place) { try trace(request, 1, $0) }
            return place.iov_len / 8
        }
    }

    private func registers() throws -> [Int] {
        var all = [Int](repeating: 0, count: 64)
        let count = try exchange(.getRegisters, &all)
        return Array(all.prefix(count))
    }

    private func setRegisters(_ registers: [Int]) throws {
        var registers = registers
        try exchange(.setRegisters, &registers)
    }

    private func run(_ request: Request, until stop: Int32) throws {
        var signal: Int32 = 0
        while true {
            try trace(request, 0, signal)
            let (event, cause) = try nextStop()
            if (event == 0 ? cause : event) == stop { return }
            // SIGSTOP can't be blocked.
            signal = event == 0 ? cause : 0
        }
    }

    private func nextStop() throws -> (event: Int32, cause: Int32) {
        var status: Int32 = 0
        guard waitpid(id, &status, Self.allThreads) > 0, status & 0xFF == 0x7F else {
            throw RuntimeError("a process has ended")
        }
        return (status >> 16, status >> 8 & 0xFF)
    }
}
