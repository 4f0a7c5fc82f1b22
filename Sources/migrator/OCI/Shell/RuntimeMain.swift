import CSystemCalls
import Glibc
import OCICore

/// Where the runtime's files are on the device.
enum Installation {
    static let folder = (files.target(of: "/proc/self/exe") ?? "/").parentFolder
    static let program = "\(folder)/poise-runtime"
    static let firstProcess = "\(folder)/restore/init"
}

/// An OCI runtime in front of runc. Docker calls it for the containers that were created with `--runtime poise`.
///
/// It passes all calls on to runc. It also gives apps their network, and makes and restores checkpoints when migrator has left a
/// ``RequestFile``. runc and CRIU start the same program for their parts of that.
@main
struct RuntimeMain {
    private let call: RuncCall
    private let arguments: [String]

    static func main() {
        let words = (0..<Int(CommandLine.argc)).compactMap { CommandLine.unsafeArgv[$0].map { String(fromC: $0) } }
        let arguments = Array(words.dropFirst())
        signal(SIGPIPE, SIG_IGN)
        if let action = Environment["CRTOOLS_SCRIPT_ACTION"] { return CRIUDouble.reach(action) }
        let call = RuncCall(arguments)
        do {
            if words.first?.parts("/").last?.hasPrefix("criu") == true { exit(try CRIUDouble.run(arguments)) }
            Environment["PATH"] =
                ((Environment["PATH"]?.parts(":") ?? []) + [
                    "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
                ]).joined(separator: ":")
            // What programs write is read by migrator, and must not be in the user's language.
            Environment["LC_ALL"] = "C"
            exit(try RuntimeMain(call: call, arguments: arguments).runBesideFreezes())
        } catch { exit(call.fail(error)) }
    }

    /// Keeps the call apart from the moments in which migrator freezes an app with a ``FreezerList``.
    ///
    /// - Returns: the exit status.
    private func runBesideFreezes() throws -> Int32 {
        guard let app = call.lines(of: .freezerList).first else { return try run() }
        if call.command == "exec", let index = arguments.firstIndex(of: "exec") {
            // Health checks would fail now and then. Docker itself refuses commands in a container that it has paused.
            return Child.become(["runc"] + arguments[...index] + ["--ignore-paused"] + arguments[(index + 1)...])
        }
        guard ["start", "pause", "resume", "kill"].contains(call.command) else { return try run() }
        files.makeFolder(FreezerList.folder, mode: 0o700)
        let path = "\(FreezerList.folder)/\(app)"
        return try Child.run(holding: path) {
            do {
                let enlists = call.command == "kill" && call.hasSignalForRequest && files.remove(call.path(.enlist))
                if call.command == "start" || enlists { try register(in: path) }
                return enlists ? 0 : try run()
            } catch { return call.fail(error) }
        }
    }

    private func register(in path: String) throws {
        let first = try call.state.firstProcess
        var list = FreezerList(try files.read(path))
        list.entries.removeAll { $0.container == call.container || !files.exists($0.cgroup) }
        list.entries.append(
            .init(container: call.container, firstProcess: "\(first)", cgroup: try ControlGroup(of: first).folder))
        try files.write(list.text, to: path)
    }

    /// - Returns: the exit status.
    private func run() throws -> Int32 {
        let runner = StepRunner(call)
        switch call.command {
        case "create": return try create()
        // Docker asks this when it starts. After a boot, a checkpoint may arrive before any app has run here.
        case "features":
            enlargeRun()
            return passOn()
        // runc calls this as a hook, if the container has a user namespace. It writes the container's state to the standard input.
        case "network":
            let process = try JSONValue(try files.bytes("/dev/stdin"))["pid"]?.number ?? 0
            try runner.perform(
                try AppNetwork(onDevice: call).steps(for: try configuration, namespace: "/proc/\(process)/ns/net")
                    + call.restoredIPv6)
        // After a restore the container runs already.
        case "start" where files.remove(call.path(.restored)): break
        case "kill" where call.hasSignalForRequest && call.has(.checkpoint):
            let request = call.lines(of: .checkpoint)
            call.remove(.checkpoint)
            let mode: Saver.Mode = request.count < 2 ? .end : call.has(.stream) ? .rough : .leaveRunning
            try Saver.save(call, into: request.first ?? "", mode)
        case "kill" where call.hasSignalForRequest && call.has(.connections):
            // Without IPv6 there is no second table.
            let tables = try? runner.inApp {
                ["tcp", "tcp6"].compactMap { try? files.read("/proc/thread-self/net/\($0)") }
            }
            try files.write(tables?.joined() ?? "", to: call.path(.connections))
            try call.mark(.canStream)
        case "pause": return try pause(runner)
        case "resume": return try resume(runner)
        case "delete":
            let status = try Child(["runc"] + arguments).wait()
            try runner.perform(AppNetwork(call).removal(isOwn: !call.has(.follows)))
            return status
        default: return passOn()
        }
        return 0
    }

    private func passOn() -> Int32 { Child.become(["runc"] + arguments) }

    private var configuration: ContainerConfiguration {
        get throws { try ContainerConfiguration(try files.bytes(call.configurationFile), bundle: call.bundle) }
    }

    private func create() throws -> Int32 {
        let container = try configuration
        guard container.isOfApp else { return passOn() }
        files.makeFolder(call.requests, mode: 0o700)
        enlargeRun()
        call.remove(.restored, .restoring, .hold, .held, .frozen, .undumpable, .cpuQuota)
        if let app = container.annotation(FreezerList.annotation) { try files.write(app, to: call.path(.freezerList)) }
        let restores = call.has(.restore)
        if restores {
            try call.mark(.restoring)
            // Now the app still runs on the other device.
            guard Child.succeeds("criu", "--version") else {
                throw RuntimeError("CRIU is missing on the device, or doesn't start")
            }
        }
        let creation = try Creation(container, AppNetwork(onDevice: call), on: try device)
        try StepRunner(call).perform(creation.steps)
        return restores && creation.criuOptions != nil ? try Restorer(call: call, creation: creation).run() : passOn()
    }

    private var device: Creation.Device {
        get throws {
            var device = Creation.Device()
            device.runtime = Installation.program
            device.firstProcess =
                files.status(of: Installation.firstProcess)?.size ?? 0 > 0 ? Installation.firstProcess : nil
            device.zoneFile = files.realPath("/etc/localtime").flatMap {
                files.status(of: $0)?.isRegular == true ? $0 : nil
            }
            device.zoneName = try? files.read("/etc/timezone")
            device.plannedMounts = (try? files.read("/etc/fstab")) ?? ""
            device.mounts = try files.mounts(of: "self")
            device.hasUnifiedControlGroups = files.exists("/sys/fs/cgroup/cgroup.controllers")
            return device
        }
    }

    /// Checkpoints are in /run, where Debian lets files use only a tenth or a fifth of the memory. migrator leaves enough for programs. With
    /// large pages, CRIU writes and reads its files faster, but not every kernel has them.
    private func enlargeRun() {
        var status = statvfs()
        guard statvfs("/run", &status) == 0 else { return }
        // Its flags stay. These three have the same numbers in both calls: no set-user-ID, no device nodes, no programs.
        let flags = Linux.remount | Int(status.f_flag & 0xE)
        _ = ["size=75%,huge=within_size", "size=75%"].first { systemCall(SYS_mount, "", "/run", "", flags, $0) == 0 }
    }

    private func pause(_ runner: StepRunner) throws -> Int32 {
        if let folder = call.lines(of: .hold).first, !call.has(.frozen) {
            try checked(rename(call.path(.hold).forC, call.path(.held).forC), call.path(.hold))
            try Saver.save(call, into: folder, .hold)
        }
        let gap = call.has(.frozen) ? nil : try? GapBetweenChecks(call)
        gap?.wait()
        // It may be started on another device, and then its kernel must not answer for it.
        try runner.perform(call.localSilence)
        try gap?.freeze()
        return call.has(.frozen) || gap != nil ? 0 : passOn()
    }

    private func resume(_ runner: StepRunner) throws -> Int32 {
        guard !call.has(.held) else {
            throw RuntimeError("the app is moving to another device: Poise lets it go on here if that fails")
        }
        try runner.perform(call.localVoice)
        guard call.has(.frozen) else { return passOn() }
        return try call.exclusively {
            do { try Saver(call).thaw() } catch { return call.fail(error) }
            return 0
        }
    }
}

extension RuncCall {
    /// Tells Docker why.
    ///
    /// - Returns: the exit status.
    func fail(_ error: any Error) -> Int32 {
        let entry = JSONValue.object(["level": .text("error"), "msg": .text("\(error)")])
        if let log { try? Descriptor(path: log, O_WRONLY | O_CREAT | O_APPEND).write((entry.encoded + "\n").rawBytes) }
        say("\(error)")
        return 1
    }
}

/// Swift's own library can load others. In a static program that would need the C library of the machine that has built it.
@_cdecl("dlopen")
public func loadNoLibrary(_: UnsafePointer<CChar>?, _: Int32) -> UnsafeMutableRawPointer? { nil }
