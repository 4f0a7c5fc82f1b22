import CSystemCalls
import Glibc
import OCICore

/// Makes the checkpoint of a container, with the list of what the kernel holds for it.
final class Saver {
    /// What becomes of the container.
    enum Mode {
        case end
        /// It stays as it was: running or frozen.
        case leaveRunning
        /// The same, and a ``PageServer`` reads its memory while it runs.
        case rough
        /// It stays frozen and silent until ``Saver/thaw()``, also after an error.
        case hold

        var goesOn: Bool { self == .leaveRunning || self == .rough }
    }

    /// runc has said why.
    private struct RuncFailure: Error {}

    /// Microseconds for which it waits out ``BadMoments``. The app's packets wait as long.
    private static let longestBadMoment = 200_000

    private let call: RuncCall
    private let container: RuncState
    private let group: ControlGroup
    private let runner: StepRunner
    /// The threads whose time limits stand still for CRIU, and since when.
    private var timedWaits: (threads: WaitingThreads, since: Int)?

    private var first: Int32 { container.firstProcess }
    private var hidden: HiddenPaths { HiddenPaths(process: first, paths: container.hiddenHere) }

    init(_ call: RuncCall) throws {
        (self.call, runner) = (call, StepRunner(call))
        container = try call.state
        group = try ControlGroup(of: container.firstProcess)
    }

    /// Errors go into a file, never to Docker: if one has words such as "not found", Docker thinks that the app has
    /// ended.
    static func save(_ call: RuncCall, into folder: String, _ mode: Mode) throws {
        call.remove(.saveLog, .runcLog, .steps)
        _ = try call.exclusively {
            do { try Saver(call).save(into: folder, mode) } catch {
                var lines = error is RuncFailure ? [] : ["Error (poise-runtime): \(error)"]
                if !Child.succeeds("criu", "--version") {
                    lines.append("Error (poise-runtime): the CRIU version can't be read")
                }
                lines += call.lines(of: .runcLog).suffix(1).map { "Error (runc): \($0)" }
                if areSocketModulesMissing { lines.append("Error (poise-runtime): the socket modules are missing") }
                try? Descriptor(path: call.path(.saveLog), O_WRONLY | O_CREAT | O_APPEND).write(
                    lines.map { $0 + "\n" }.joined().rawBytes)
            }
            return 0
        }
    }

    /// CRIU's log doesn't say that. An emulated device doesn't see the modules of its kernel.
    private static var areSocketModulesMissing: Bool {
        let release = (try? files.read("/proc/sys/kernel/osrelease"))?.words.first ?? "unknown"
        return files.exists("/lib/modules/\(release)")
            && !Child.succeeds("modprobe", "-qa", "unix_diag", "udp_diag", "af_packet_diag")
    }

    private func save(into folder: String, _ mode: Mode) throws {
        if call.has(.canChangeNetwork), let made = try ownNetwork() {
            throw RuntimeError("the app has made a network: \(made)")
        }
        let (wasRunning, names) = (try !group.isFrozen, FileNames(of: first, call))
        // All that needs no frozen app comes first. The search for watched files can take long the first time.
        let open = files.family(of: first, among: try group.members).flatMap(KernelState.OpenFile.all)
        let watches = open.filter { files.target(of: $0.link) == "anon_inode:inotify" }.compactMap { try? $0.details }
        _ = try? names.paths(of: watches.flatMap(ProcessFacts.watched))
        let registers = VectorRegisters(cpuinfo: try files.read("/proc/cpuinfo"))
        let streams = mode == .rough || mode == .hold && call.has(.stream)
        let pages = streams ? try PageServer(call, folder: folder, isFrozen: mode == .hold) : nil
        let criu = try WaitingCRIU(saving: call, into: folder, ends: mode == .end)
        criu.waitUntilReady(seconds: 10)
        let slowdown = Slowdown(call, of: first)
        slowdown?.end()
        let gap = mode == .hold ? try? GapBetweenChecks(call) : nil
        gap?.wait()
        if mode == .hold { call.waitForMigrator(at: .freeze, seconds: 10) }
        do {
            try freeze(mode, in: gap, mayThaw: wasRunning)
            let state = try describe(names, mode)
            try write(state, names, into: folder, mode, criu, pages)
        } catch {
            criu.cancel()
            if mode != .hold { goOn(mustRun: wasRunning, container.network?.delivery) }
            throw error
        }
        if mode.goesOn { goOn(mustRun: wasRunning, container.network?.delivery) }
        if mode == .rough { try? slowdown?.begin() }
        try files.write("\(registers.rawValue)", to: "\(folder)/\(VectorRegisters.fileName)", mode: 0o644)
        if call.has(.lan), let learned = try? runner.learnedIPv6(), !learned.isEmpty {
            let lines = learned.map { $0.line + "\n" }.joined()
            try files.write(lines, to: "\(folder)/\(LearnedIPv6.fileName)", mode: 0o644)
        }
        try files.write("", to: "\(folder)/complete")
        try pages?.start()
        call.note("complete the checkpoint")
    }

    /// What the app itself has made in its network, such as a VPN. CRIU saves nothing of a network that runc hasn't
    /// made.
    private func ownNetwork() throws -> String? {
        let found = try runner.inApp { () -> [String] in
            var first: UnsafeMutablePointer<ifaddrs>?
            guard getifaddrs(&first) == 0, let first else { return [] }
            defer { freeifaddrs(first) }
            let links = sequence(first: first) { $0.pointee.ifa_next }.map(\.pointee).filter { $0.ifa_flags & 1 != 0 }
                .map { String(fromC: $0.ifa_name) }
            let ofOldIptables = ["ip", "ip6"].flatMap {
                ((try? files.read("/proc/thread-self/net/\($0)_tables_names")) ?? "").lines
            }
            let ours = ["lo", "eth0"] + LocalLink.all.map(\.name)
            return links.filter { !ours.contains($0.parts(":").first ?? "") } + ofOldIptables
        }
        return try found.first ?? AppFirewall.ownTable(in: try runner.askFirewall(AppFirewall.questions))
    }

    private func freeze(_ mode: Mode, in gap: GapBetweenChecks?, mayThaw: Bool) throws {
        let holds = mode == .hold
        call.note("let its packets wait", isFirst: true)
        if holds { try call.mark(.frozen) }
        // In a move migrator keeps them. A client whose packet is dropped would try again only after a fifth of a
        // second.
        if !holds, let network = container.network { try runner.perform(network.waiting) }
        let end = now + (mayThaw ? Self.longestBadMoment : 0)
        while true {
            // CRIU would look only every 100 ms whether all processes have stopped.
            if let gap { try gap.freeze() } else { try group.freeze() }
            guard let obstacle = try badMoment(for: mode) else { break }
            guard now < end else { throw RuntimeError(obstacle) }
            try group.thaw()
            usleep(.random(in: 500...3_000))
        }
        try runner.perform(
            [AppFirewall.lock(call)] + (holds ? (container.network.map { [$0.silence] } ?? []) + call.localSilence : [])
        )
        try hidden.show()
        call.note("freeze the app")
    }

    /// A standby's snapshot can't wait for a folder, because a program may always be in the middle of one.
    private func badMoment(for mode: Mode) throws -> String? {
        let moments = BadMoments(processes: files.family(of: first, among: try group.members))
        // If both are true, the folder is the reason that lasts.
        if !mode.goesOn, moments.readsFolder { return "the app is reading a folder" }
        return moments.startsProgram ? "the app is starting a program" : nil
    }

    private func describe(_ names: FileNames, _ mode: Mode) throws -> KernelState {
        let processes = files.family(of: first, among: try group.members)
        if mode == .hold, call.has(.partners) { try waitForPartners(processes) }
        try prepareForCRIU(processes, mode)
        let state = try KernelState(processes, names: names)
        // CRIU's own message doesn't name it.
        if state.facts.values.values.contains("anon_inode:[io_uring]") { throw RuntimeError("the app uses io_uring") }
        if let mark = state.identityMark, !call.has(.insists) {
            guard mode == .leaveRunning else { throw RuntimeError(IdentityMark.refusal + mark.reason) }
            // No restored app has this fact, so a failover starts the app anew.
            state.facts[mark.subject] = "remembered"
        }
        // An app that goes on from a copy has missed more than some events, and has lost its clients.
        if !mode.goesOn {
            if state.hasUnreadEvents { throw RuntimeError("the app has not read the events of its watches") }
            if try state.hasOpenSambaFile { throw RuntimeError("a client of Samba has a file open") }
        }
        try state.describeServices()
        if !mode.goesOn, call.has(.sourcePorts) { state.describeSourcePorts(runner) }
        try CheckpointEdits.watchedFiles(try names.paths(of: state.watched)).write(to: call.path(.watchedFiles))
        call.note("list what the kernel holds")
        return state
    }

    private func write(
        _ state: KernelState, _ names: FileNames, into folder: String, _ mode: Mode, _ criu: WaitingCRIU,
        _ pages: PageServer?
    ) throws {
        let sockets = try state.socketFiles.filter { try !names.isBound($0) }.map {
            CheckpointEdits.RenamedSocket(number: $0.socket, path: $0.path)
        }
        // A rough checkpoint is never restored.
        let databases = mode == .rough ? [] : try state.databaseSearches
        let searchPsutil = mode == .rough ? nil : try state.preparePsutilSearch()
        let hasVisitors = try group.members.count > state.processes.count
        func searchMemory() throws {
            for search in databases { try state.perform(search) }
            try searchPsutil?()
        }
        func finish(_ criu: WaitingCRIU) throws {
            guard criu.runc.wait() != 0 else { return }
            throw hasVisitors ? RuntimeError("another program runs in the container") : RuncFailure()
        }
        if mode == .end { try searchMemory() }
        let pipes = state.pipeAccess.encoded
        pages?.divert(processes: state.processes.count)
        criu.start(in: folder)
        if mode != .end { try searchMemory() }
        let facts = state.facts.encoded
        pages?.compare(state.processes, while: criu.runc)
        try finish(criu)
        call.note("CRIU saves the app")
        while let pages, try !pages.findMemory(state.processes) {
            for name in files.names(in: folder) { files.remove("\(folder)/\(name)") }
            let again = try WaitingCRIU(saving: call, into: folder, ends: false)
            pages.divert(processes: state.processes.count)
            again.start(in: folder)
            pages.compare(state.processes, while: again.runc)
            try finish(again)
        }
        try files.write(facts, to: "\(folder)/\(KernelFacts.fileName)", mode: 0o644)
        try files.write(pipes, to: "\(folder)/\(PipeAccess.fileName)", mode: 0o644)
        try edit(folder, names, sockets)
    }

    private func edit(_ folder: String, _ names: FileNames, _ sockets: [CheckpointEdits.RenamedSocket]) throws {
        if call.has(.undumpable) { try CheckpointImage.change("\(folder)/mm-1.img", CheckpointEdits.makeUndumpable) }
        guard !names.newNames.isEmpty || !names.unreachable.isEmpty || !sockets.isEmpty else { return }
        let paths = (files: "\(folder)/files.img", remaps: "\(folder)/remap-fpath.img")
        var (open, remaps) = (try CheckpointImage(file: paths.files), try? CheckpointImage(file: paths.remaps))
        var entries = remaps?.messages ?? []
        CheckpointEdits.rename(&open.messages, remaps: &entries, names: names.newNames, sockets: sockets)
        try UnreachableFile.save(names.unreachable, open: open.messages, remaps: &entries, into: folder)
        remaps?.messages = entries
        try open.write(to: paths.files)
        try remaps?.write(to: paths.remaps)
    }

    /// Apps that move together are saved only when all stand still: a checkpoint has the names and sizes of open files,
    /// which another app may change.
    private func waitForPartners(_ processes: [Int32]) throws {
        // The content of these is a part of the checkpoint, so after a restore they would no longer be shared.
        let saved = Set(
            processes.flatMap(KernelState.OpenFile.all).filter { files.target(of: $0.link)?.hasPrefix("/") == true }
                .compactMap { files.status(of: $0.link) }.filter { $0.isPipe || $0.isRegular && $0.names == 0 }.map(
                    \.identity))
        try files.replace(call.path(.stopped), by: saved.joined(separator: "\n").rawBytes)
        for id in call.lines(of: .partners) where id != call.container {
            var partner = call
            partner.container = id
            try waitUntil("stopping the other apps") { partner.has(.stopped) || !call.has(.partners) }
            guard partner.has(.stopped) else { throw RuntimeError("another app of its group has not stopped") }
            guard saved.isDisjoint(with: partner.lines(of: .stopped)) else {
                throw RuntimeError("it shares a deleted file or a pipe")
            }
        }
    }

    /// Lets processes change things with which CRIU would fail.
    private func prepareForCRIU(_ processes: [Int32], _ mode: Mode) throws {
        // CRIU writes an instruction into the first memory with code. It can't if processes share that, as they do with
        // PHP's compiler.
        let withSharedCode = try processes.filter { process in
            let lines = try files.read("/proc/\(process)/maps").lines
            let rights = lines.lazy.compactMap { $0.words.dropFirst().first }
            return rights.first { $0.contains("x") }?.hasSuffix("s") == true
        }
        // A process that has changed its user lets no other one examine it. After a restore in a user namespace, that
        // holds for a part of CRIU, too. Its files in /proc then belong to the device's root.
        let isClosed = container.hasUserNamespace && files.status(of: "/proc/\(first)/status")?.user == 0
        let terminals = try processes.flatMap(ownTerminals)
        let waiting = WaitingThreads(of: processes)
        // A rough checkpoint is never restored.
        let inVDSO = mode == .rough ? [] : try BadMoments(processes: processes).threadsInVDSO
        guard !withSharedCode.isEmpty || isClosed || !terminals.isEmpty || !waiting.isEmpty || !inVDSO.isEmpty
        else { return }
        try withCalls {
            for (thread, vdso) in inVDSO { try thread.step(outOf: vdso) }
            try waiting.prepareForCRIU()
            for (file, path) in terminals { try reopen(file, as: path) }
            let (lowestAddress, newPrivateMemory) = (0x10000, 0x10_0022)
            for process in withSharedCode {
                try TracedProcess(id: process).call(
                    SYS_mmap, lowestAddress, 4_096, Int(PROT_READ | PROT_EXEC), newPrivateMemory, -1, 0)
            }
            guard isClosed else { return }
            try call.mark(.undumpable)
            try setDumpable(1)
        }
        if waiting.hasTimeLimits { timedWaits = (waiting, now) }
    }

    private func setDumpable(_ value: Int) throws { try TracedProcess(id: first).call(SYS_prctl, 4, value) }

    /// Shells have their terminal open as /dev/tty. CRIU refuses that if another process has made the terminal, as a
    /// server for SSH does.
    ///
    /// - Returns: these files, with the terminal's real path.
    private func ownTerminals(of process: Int32) throws -> [(KernelState.OpenFile, String)] {
        let pseudoTerminals = 136
        guard let terminal = try files.figures(of: "/proc/\(process)").dropFirst(4).first.flatMap({ Int($0) }),
            terminal >> 8 & 0xFFF == pseudoTerminals
        else { return [] }
        let open = KernelState.OpenFile.all(of: process)
        // epoll would go on waiting for the earlier file.
        let awaited = try open.flatMap { try $0.details.all }.filter { $0.name == "tfd" }.compactMap(
            \.value.words.first)
        return open.filter { files.target(of: $0.link) == "/dev/tty" && !awaited.contains("\($0.number)") }.map {
            ($0, "/dev/pts/\(terminal & 0xFF | terminal >> 12 & 0xFFF00)")
        }
    }

    private func reopen(_ file: KernelState.OpenFile, as path: String) throws {
        let process = TracedProcess(id: file.process)
        let flags = Int(ProcessFacts.of(file: "/dev/tty", try file.details)[0].value, radix: 8) ?? 0
        let new = try process.call(SYS_openat, Int(AT_FDCWD), path.rawBytes + [0], flags | Int(O_NOCTTY))
        guard new >= 0 else { return }
        try process.call(SYS_dup3, new, Int(file.number), flags & Int(O_CLOEXEC))
        try process.call(SYS_close, new)
    }

    /// Runs a function that lets frozen processes make system calls.
    private func withCalls(_ work: () throws -> Void) throws {
        try group.whileTraced {
            let result = Result(catching: work)
            try group.freeze()
            try result.get()
        }
    }

    private func letTimedWaitsGoOn() throws {
        guard let timedWaits else { return }
        try withCalls { try timedWaits.threads.goOn(afterMicroseconds: now - timedWaits.since) }
    }

    /// Undoes what was done for the checkpoint. The app goes on, whatever fails here.
    ///
    /// - Parameter network: gives the app back its packets.
    private func goOn(mustRun: Bool, _ network: Step?) {
        let steps: [() throws -> Void] = [
            hidden.hide,
            { [self] in if files.remove(call.path(.undumpable)) { try withCalls { try setDumpable(0) } } },
            letTimedWaitsGoOn,
            { [self] in try runner.perform([AppFirewall.unlock(call), network].compactMap { $0 }) },
            { [self] in if mustRun { try group.thaw() } },
        ]
        for step in steps { do { try step() } catch { say("\(error)") } }
    }

    /// Lets the app go on after ``Mode/hold``.
    func thaw() throws {
        goOn(mustRun: false, container.network?.voice)
        try group.thaw()
        call.remove(.frozen)
    }
}
