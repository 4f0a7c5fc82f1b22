import CSystemCalls
import Glibc
import OCICore

/// Makes the container of an app from a checkpoint, when Docker wants to start it.
struct Restorer {
    let call: RuncCall
    let creation: Creation

    private var container: ContainerConfiguration { creation.container }

    /// - Returns: the exit status for Docker.
    func run() throws -> Int32 {
        // CRIU stores here what it has found out about the kernel. While it restores a container it can't write there,
        // and would need longer.
        if !files.exists("/run/criu.kdat") { _ = Child.succeeds("criu", "check") }
        call.remove(.refusal, .criu, .scratch, .steps, .ready, .images, .lateMemory)
        files.makeFolder(call.path(.scratch), mode: 0o1777)
        let acceptance = try Acceptance.start(call, container)
        let caller = getpid()
        let status = try call.exclusively {
            do { return try restore(for: caller) } catch { return call.fail(error) }
        }
        guard status == 0 else {
            // It would still wait, and disturb the next restore.
            kill(acceptance.id, SIGKILL)
            return status
        }
        // With a gate it holds the processes, and outlives this one.
        func isAtGate() -> Bool { call.has(.gate) && call.has(.ready) }
        while call.has(.gate), !isAtGate(), !call.has(.refusal),
            Descriptor.wait(for: [acceptance.handle], seconds: 0.002) == nil
        {}
        guard isAtGate() || acceptance.wait() == 0 else {
            delete()
            try? files.write(try files.read(call.path(.refusal)), to: call.path(.restoreLog))
            throw RuntimeError("the restored app was not accepted")
        }
        // For the container's next checkpoint.
        try StepRunner(call).perform(Creation.write(creation.criuOptions ?? [], call))
        try call.mark(.restored)
        return 0
    }

    private func restore(for caller: pid_t) throws -> Int32 {
        var early: WaitingCRIU?
        if files.status(of: call.path(.restore))?.isPipe == true {
            early = call.lines(of: .expected).first.flatMap {
                try? WaitingCRIU(restoring: call, like: $0, keepsConnections: true)
            }
            // runc makes its mount points among the container's files. It must be done with that before the last
            // changes to them arrive.
            if early?.waitUntilReady(seconds: 45) == false {
                early?.cancel()
                early = nil
            }
            do { try waitForCheckpoint() } catch {
                early?.cancel()
                try StepRunner(call).perform(AppNetwork(call).removal(isOwn: !container.usesOthersNetwork))
                throw error
            }
        } else {
            call.note("the target takes it over", isFirst: true)
        }
        let request = call.lines(of: .restore)
        // Renamed first: a later start of this container must not restore the same state again.
        try checked(rename(call.path(.restore).forC, call.path(.restoring).forC), call.path(.restore))
        defer { call.remove(.images) }
        let (folder, keepsConnections) = (try LatePages.leaveOut(of: request.first ?? "", call), request.count < 2)
        try StepRunner(call).perform(
            Creation.write(creation.restoreOptions(from: folder, keepsConnections: keepsConnections), call))
        try StepRunner(call).perform(call.restoredIPv6)
        if container.hasUserNamespace { share(folder) }
        let criu = try early ?? WaitingCRIU(restoring: call, like: folder, keepsConnections: keepsConnections)
        criu.start(in: folder)
        // A forged checkpoint can make CRIU run forever.
        let status = criu.runc.wait(seconds: 300)
        if status != 0 {
            // If CRIU has ended too early, the restored processes run, and nobody has checked them.
            try? Descriptor(path: "/sys/fs/cgroup\(container.controlGroup)/cgroup.kill", O_WRONLY).write("1".rawBytes)
            for log in ["\(call.path(.scratch))/restore.log", call.path(.refusal)] {
                rename(log.forC, call.path(.restoreLog).forC)
            }
        } else if getppid() != caller {
            // Without its caller Docker doesn't know the container, so it must not run.
            delete()
        }
        return status
    }

    /// All else is ready by then, so the app stands still for less time.
    private func waitForCheckpoint() throws {
        call.waitForMigrator(at: .restore, seconds: 100)
        call.note("the target takes it over", isFirst: true)
        guard files.status(of: call.path(.restore))?.isRegular == true else {
            call.remove(.restore)
            throw RuntimeError("the checkpoint of the app did not arrive")
        }
        // The container's files may have changed since they were mounted. This makes the kernel forget what it knows of
        // them.
        let keepsTimes = 1 << 21
        try checked(
            systemCall(SYS_mount, "", container.root, "", Linux.remount | keepsTimes, 0),
            "the container's files can't be mounted again")
    }

    /// With a user namespace, the restored processes read the checkpoint: first as a user without privileges, then as
    /// the app's root.
    private func share(_ folder: String) {
        files.walk(folder) { path, status in
            lchown(path.forC, uid_t(clamping: container.onDevice("uid", 0)), Confinement.group)
            let kind = status.st_mode & S_IFMT
            if kind != S_IFLNK { chmod(path.forC, status.st_mode & 0o777 | (kind == S_IFDIR ? 0o50 : 0o40)) }
            return true
        }
    }

    private func delete() {
        _ = try? Child(["runc"] + call.commonOptions + ["delete", "--force", call.container]).wait()
    }
}

/// The process that lets a restored app run, or ends it.
///
/// It ends the app if the ``RestoreGuard`` refuses it, or if the kernel holds something else for it than on the other
/// device, and that can't be put back. Only then does it let its packets pass. An app that moves with others also waits
/// until all of them are so far.
final class Acceptance {
    static let accepted = "accepted"

    private let call: RuncCall
    private let container: ContainerConfiguration
    private let rights: RestoreGuard<Files>
    private let runner: StepRunner
    private let registers: VectorRegisters
    private var processes: [Int32] = []
    private var pages: [MappedPages] = []
    /// While the app is frozen here.
    private var group: ControlGroup?

    private var criu: Int32? { call.lines(of: .criu).first.flatMap { Int32($0) } }

    private init(_ call: RuncCall, _ container: ContainerConfiguration, _ registers: VectorRegisters) {
        (self.call, self.container) = (call, container)
        self.registers = registers
        (rights, runner) = (RestoreGuard(container, id: call.container, files), StepRunner(call))
    }

    /// - Returns: a process that ends with status 0 if the app runs.
    static func start(_ call: RuncCall, _ container: ContainerConfiguration) throws -> Child {
        let conversation = try Conversation(call.path(.check), call.path(.verdict))
        let registers = VectorRegisters(cpuinfo: try files.read("/proc/cpuinfo"))
        return try Child(running: {
            // They are those of the app.
            Child.redirect([0, 1], to: "/dev/null")
            Child.redirect([2], to: "\(call.requests)/check.log")
            return Acceptance(call, container, registers).run(conversation) ? 0 : 1
        })
    }

    private func run(_ conversation: Conversation) -> Bool {
        // CRIU is ended after 300 seconds. The processes must not be there unchecked then, because they would run on.
        guard (1...250).contains(where: { _ in conversation.waitForQuestion(seconds: 1) || endFailedCRIU() }) else {
            return false
        }
        call.note("CRIU restores the app")
        // If this process ends, the question has no answer, and the app is killed.
        alarm(30)
        var rest: (() throws -> Void)?
        var isAccepted = attempt("the checkpoint is refused") { try checkRights() }
        alarm(0)
        isAccepted = isAccepted && attempt("its memory can't be restored") { try fillMemory() }
        call.note("put its memory in place")
        alarm(30)
        isAccepted = isAccepted && attempt("the app is not as before") { rest = try compare() }
        alarm(0)
        call.note("compare it with the original")
        conversation.answer(isAccepted ? Self.accepted : "refused")
        if isAccepted, let rest { isAccepted = attempt("the app is not as before", rest) }
        if let handle = try? Descriptor(systemCall(SYS_pidfd_open, criu ?? 0, 0), "") {
            for _ in 1...300 where Descriptor.wait(for: [handle], seconds: 1) == nil { _ = endFailedCRIU() }
        }
        withExtendedLifetime(conversation) {}
        return isAccepted
    }

    /// - Returns: whether a step has succeeded. If not, it ends the processes.
    private func attempt(_ failure: String, _ step: () throws -> Void) -> Bool {
        do { try step() } catch {
            endProcesses()
            try? group?.thaw()
            try? files.write("Error (poise-runtime): \(failure): \(error)\n", to: call.path(.refusal))
            return false
        }
        return true
    }

    private func endProcesses() { for process in processes { kill(process, SIGKILL) } }

    /// When CRIU fails, it kills the processes that it has restored, and waits for them. But a process with several
    /// threads ends only after the program that traces them, and that is CRIU itself.
    ///
    /// - Returns: false, as it doesn't end the wait for CRIU's question.
    private func endFailedCRIU() -> Bool {
        guard let criu, case let threads = rights.threads(tracedBy: criu), rights.hasFailed(threads) else {
            return false
        }
        for process in threads.map(\.process) + [criu] { kill(process, SIGKILL) }
        return false
    }

    private func checkRights() throws {
        guard let criu else { throw RuntimeError("CRIU is not found") }
        let threads = rights.threads(tracedBy: criu)
        processes = Set(threads.map(\.process)).sorted()
        let first = try rights.findFirst(of: threads)
        processes = [first] + processes.filter { $0 != first }
        try HiddenPaths(process: first, paths: container.hiddenPaths).hide()
        let own = Dictionary(
            call.lines(of: .identities).compactMap { $0.cut(at: " ") }.map { ($0.before, $0.after == "true") }
        ) { $0 || $1 }
        let mounts = try rights.check(threads, first: first, files: own)
        // When memory is short, the kernel must not spare the app for other programs.
        for file in processes.map({ "/proc/\($0)/oom_score_adj" })
        where Int(try files.read(file).words.joined()) ?? 0 < container.oomScore {
            try files.write("\(container.oomScore)", to: file)
        }
        // CRIU makes this folder with its own user and group. In a user namespace runc, too, leaves it a group of the
        // device.
        if mounts.contains(where: { $0.path == "/dev/mqueue" && $0.type == "mqueue" }) {
            chown(
                "/proc/\(first)/root/dev/mqueue", uid_t(clamping: container.onDevice("uid", 0)),
                container.hasUserNamespace ? .max : 0)
        }
    }

    private func fillMemory() throws {
        call.note("check its rights")
        let numbers = try processes.map { (Fields(try files.read("/proc/\($0)/status")).innerNumber ?? 0, $0) }
        pages = try LatePages.fill(
            Dictionary(numbers) { first, _ in first }, from: call.lines(of: .restoring).first ?? "", call)
    }

    /// Puts back all that is missing, except for what needs the processes themselves.
    ///
    /// - Returns: what is left to do when CRIU has let go of the app, which then stays frozen.
    private func compare() throws -> (() throws -> Void)? {
        let request = call.lines(of: .restoring)
        func facts(_ name: String) throws -> KernelFacts {
            let file = "\(request.first ?? "")/\(name)"
            guard files.status(of: file)?.size ?? 0 <= KernelFacts.sizeLimit else {
                throw RuntimeError("the list of its state is too long")
            }
            return KernelFacts(encoded: files.exists(file) ? try files.read(file) : "")
        }
        var before = try facts(KernelFacts.fileName)
        let sourcePorts = before.takeSourcePorts()
        if request.count > 1 { before.forgetConnections() }
        let state = try KernelState(processes, names: nil)
        try checkRegisters(of: state, from: request.first ?? "")
        try state.putBack(sourcePorts: request.count > 1 ? [:] : sourcePorts, runner)
        try state.putBack(pipeAccess: try facts(PipeAccess.fileName))
        func putBack(_ isNow: (String) -> Bool) throws {
            for fact in before.missing(in: state.facts) where isNow(fact) {
                try state.putBack(fact, before[fact] ?? "")
            }
            if let lost = before.missing(in: state.facts).first(where: isNow) {
                throw RuntimeError(before.difference(lost, to: state.facts))
            }
        }
        try putBack { !Repair.needsProcess($0) }
        try state.sortServiceTrees()
        guard call.has(.gate) || !before.missing(in: state.facts).isEmpty else {
            try letPacketsPass(state)
            return nil
        }
        let group = try freeze()
        return { [self] in
            try group.whileTraced {
                do {
                    try putBack { _ in true }
                    if call.has(.gate) { try waitAtGate() }
                    try letPacketsPass(state)
                } catch {
                    // Before they are let go.
                    endProcesses()
                    throw error
                }
                call.note("give it its locks, and wait for its group")
            }
        }
    }

    private func checkRegisters(of state: KernelState, from folder: String) throws {
        let file = try? Descriptor(path: "\(folder)/\(VectorRegisters.fileName)", O_RDONLY)
        let bits = Int(String(rawBytes: file?.read(limit: 8, at: 0) ?? []))
        guard let source = bits.flatMap(VectorRegisters.init) else { return }
        if registers.harm(appFrom: source, libraries: state.libraries, environment: container.environment) {
            throw RuntimeError(VectorRegisters.refusal)
        }
    }

    /// Only one program can trace a process. So the app stays frozen when CRIU lets go of it. CRIU itself and the
    /// programs that it has started are in the app's control group, too. They come into that of this process.
    private func freeze() throws -> ControlGroup {
        let (apps, own) = (try ControlGroup(of: processes[0]), try ControlGroup(of: "self"))
        try waitUntil("moving CRIU") {
            let others = try apps.members.filter {
                !processes.contains($0)
                    && files.target(of: "/proc/\($0)/ns/pid") == files.target(of: "/proc/self/ns/pid")
            }
            for other in others { try? own.add(other) }
            return others.isEmpty
        }
        group = apps
        try apps.freeze()
        return apps
    }

    /// Another app of the group must not run before this one has its locks, nor this one before it is sure that all
    /// can. One file lets all go.
    private func waitAtGate() throws {
        try call.mark(.ready)
        let absent = RuntimeError("the apps that move with it have not arrived")
        do {
            try waitUntil("", seconds: 300) {
                guard let gate = call.lines(of: .gate).first, gate != "closed" else { throw absent }
                return files.exists(gate)
            }
        } catch { throw absent }
        call.remove(.gate)
    }

    /// Until now they were dropped: if the app is ended, its connections must go on at the other device.
    private func letPacketsPass(_ state: KernelState) throws {
        let address = container.address
        try runner.perform(
            [AppFirewall.unlock(call)] + (address.map { [$0.voice] + call.localVoice + [$0.delivery] } ?? []))
        if let apps = container.appNetwork { state.probeConnections(leaving: apps) }
    }
}
