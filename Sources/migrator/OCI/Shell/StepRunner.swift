import CSystemCalls
import Glibc
import OCICore

/// Performs the steps of the core for one container.
final class StepRunner {
    private let call: RuncCall
    /// By protocol, and whether they are in the app's network. They stay open: to close one can wait for the kernel, while the app stands still.
    private var sockets: [[Int]: Descriptor] = [:]

    init(_ call: RuncCall) { self.call = call }

    func perform(_ steps: [Step]) throws { for step in steps { try perform(step) } }

    func perform(_ step: Step) throws {
        switch step {
        case .attempt(let inner): try? perform(inner)
        case .nameNetwork(let existing): try nameNetwork(existing)
        case .forgetNetwork:
            sockets = [:]
            systemCall(SYS_umount2, call.namespace, Linux.detach)
            files.remove(call.namespace)
        case .onDevice(let change): try apply(change, isInApp: false)
        case .inApp(let change): try inApp { try apply(change, isInApp: true) }
        case .firewall(let messages):
            try inApp { _ = try send(messages, protocol: 12, isInApp: true, "the app's firewall can't be set up") }
        case .setting(let path, let value):
            try inApp { try Descriptor(path: "/proc/sys/net/\(path)", O_WRONLY).write(value.rawBytes) }
        case .write(let path, let text, let mode): try files.replace(path, by: text.rawBytes, mode: mode_t(mode))
        case .remove(let path): files.remove(path)
        case .giveToRoot(let path): try checked(chown(path.forC, 0, 0), path)
        case .link(let path, let target, let root): try link(path, to: target, in: root)
        case .cutFileTimes(let layer): try cutFileTimes(in: layer)
        }
    }

    /// Runs a function while this process is in the app's network.
    func inApp<Result>(_ work: () throws -> Result) throws -> Result {
        try visiting(call.namespace, kind: "net", work)
    }

    /// The answers to requests for lists of nftables.
    func askFirewall(_ questions: [NetlinkMessage]) throws -> [NetlinkMessage] {
        try inApp {
            try questions.flatMap { try send([$0], protocol: 12, isInApp: true, "the app's firewall can't be read") }
        }
    }

    func learnedIPv6() throws -> [LearnedIPv6] {
        let answers = try inApp {
            try LearnedIPv6.questions.flatMap { try send([$0], protocol: 0, isInApp: true, "IPv6 can't be read") }
        }
        return LearnedIPv6.all(in: answers)
    }

    private func apply(_ change: LinkChange, isInApp: Bool) throws {
        let (network, failure) = (try? Descriptor(path: call.namespace), "the app's network can't be set up")
        let message = try change.message(appNetwork: network?.number ?? -1) { name in
            let index = if_nametoindex(name)
            guard index > 0 else { throw RuntimeError("\(failure): \(name) is missing") }
            return index
        }
        _ = try withExtendedLifetime(network) {
            try send([message], protocol: 0, isInApp: isInApp, "\(failure) (\("\(change)".prefix { $0 != "(" }))")
        }
    }

    /// The kernel has done all of it when the call that sends it returns.
    private func send(
        _ messages: [NetlinkMessage], protocol kind: Int, isInApp: Bool, _ what: @autoclosure () -> String
    ) throws -> [NetlinkMessage] {
        let key = [kind, isInApp ? 1 : 0]
        let socket =
            try sockets[key] ?? Descriptor(systemCall(SYS_socket, 16, 3 | Int(O_CLOEXEC | O_NONBLOCK), kind), what())
        sockets[key] = socket
        try socket.write(messages.flatMap(\.bytes))
        var answers: [NetlinkMessage] = []
        while let bytes = socket.read(limit: 65_536) { answers += NetlinkMessage.all(in: bytes) }
        for answer in answers where answer.type == NetlinkMessage.errorType {
            let code = -answer.body.native(at: 0, as: Int32.self)
            guard code == 0 else { throw RuntimeError(failed: what(), code: code) }
        }
        return answers.filter { $0.type > NetlinkMessage.endType }
    }

    /// In the folder in which `ip netns` looks, and set up as that would do it.
    private func nameNetwork(_ existing: String?) throws {
        let (folder, failure) = (call.namespace.parentFolder, "the app can't get a network")
        files.makeFolder(folder, mode: 0o755)
        let lock = try Descriptor(path: folder)
        flock(lock.number, LOCK_EX)
        defer { flock(lock.number, LOCK_UN) }
        if systemCall(SYS_mount, "", folder, "", Linux.sharedMount | Linux.recursive, 0) != 0 {
            try checked(systemCall(SYS_mount, folder, folder, "", Linux.bind | Linux.recursive, 0), failure)
            try checked(systemCall(SYS_mount, "", folder, "", Linux.sharedMount | Linux.recursive, 0), failure)
        }
        try files.write("", to: call.namespace, mode: 0)
        try Child.isolated(failure) {
            if existing == nil { try checked(systemCall(SYS_unshare, Linux.newNetwork), failure) }
            try checked(
                systemCall(SYS_mount, existing ?? "/proc/self/ns/net", call.namespace, "", Linux.bind, 0), failure)
        }
    }

    /// The container's own links must not lead out of it.
    private func link(_ path: String, to target: String, in root: String) throws {
        let failure = "the app can't get its socket \(path)"
        try Child.isolated(failure) {
            try checked(min(systemCall(SYS_chroot, root), systemCall(SYS_chdir, "/")), failure)
            files.makeFolder(path.parentFolder, mode: 0o755)
            files.remove(path)
            try checked(symlink(target.forC, path.forC), failure)
        }
    }

    /// Each layer is read once: a file beside it says so.
    private func cutFileTimes(in layer: String) throws {
        let (mark, unchanged) = ("\(layer)/../poise-times-are-cut", 1 << 30 - 2)
        guard !files.exists(mark) else { return }
        files.walk(layer + "/") { path, status in
            let times = [timespec(tv_sec: 0, tv_nsec: unchanged), timespec(tv_sec: status.st_mtim.tv_sec, tv_nsec: 0)]
            if status.st_mtim.tv_nsec != 0 { utimensat(AT_FDCWD, path.forC, times, AT_SYMLINK_NOFOLLOW) }
            return true
        }
        try files.write("", to: mark)
    }
}

/// Runs a function while this process is in another namespace.
///
/// - Parameter kind: its name in /proc/self/ns.
func visiting<Result>(_ namespace: String, kind: String, _ work: () throws -> Result) throws -> Result {
    let (own, other) = (try Descriptor(path: "/proc/self/ns/\(kind)"), try Descriptor(path: namespace))
    try checked(systemCall(SYS_setns, other.number, 0), "\(namespace) can't be entered")
    // All that follows would happen in the wrong place.
    defer { withExtendedLifetime((own, other)) { if systemCall(SYS_setns, own.number, 0) != 0 { abort() } } }
    return try work()
}

extension AppNetwork {
    /// With what the device has now.
    init(onDevice call: RuncCall) {
        self.init(call)
        (isTrial, isSilent, hasBridge) = (call.has(.trial), call.has(.restoring), if_nametoindex(Self.bridge) != 0)
        var first: UnsafeMutablePointer<ifaddrs>?
        guard getifaddrs(&first) == 0, let first else { return }
        defer { freeifaddrs(first) }
        let entries = sequence(first: first) { $0.pointee.ifa_next }.map(\.pointee)
        let addressed = entries.filter { $0.ifa_addr?.pointee.sa_family == sa_family_t(AF_INET) }
        bareInterfaces = Set(entries.map { String(fromC: $0.ifa_name) })
            .subtracting(addressed.map { String(fromC: $0.ifa_name) }).sorted()
        cables = entries.compactMap { entry -> Cable? in
            let name = String(fromC: entry.ifa_name)
            guard let address = entry.ifa_addr, address.pointee.sa_family == AF_INET, let mask = entry.ifa_netmask,
                !files.exists("/sys/class/net/\(name)/wireless")
            else { return nil }
            let bytes = [address, mask].map {
                UnsafeRawPointer($0).load(fromByteOffset: 4, as: UInt32.self).nativeBytes
            }
            let prefix = UInt8(bytes[1].reduce(0) { $0 + $1.nonzeroBitCount })
            return prefix == 32 ? nil : Cable(name: name, address: Subnet(bytes: bytes[0], prefix: prefix))
        }
    }
}

extension RuncCall {
    /// Steps for the app's interfaces in local networks.
    var localSilence: [Step] { LocalLink.all.prefix(lines(of: .lan).count).map(\.silence) }
    var localVoice: [Step] { zip(LocalLink.all, lines(of: .lan)).flatMap { $0.voice($1) } }

    /// Gives those interfaces the IPv6 addresses and routes of the checkpoint that is being restored.
    var restoredIPv6: [Step] {
        let (byteLimit, file) = (1 << 16, lines(of: .restoring).first.map { "\($0)/\(LearnedIPv6.fileName)" })
        guard let file, let status = files.status(of: file), status.isRegular, status.size <= byteLimit else {
            return []
        }
        return LearnedIPv6.steps(of: (try? files.read(file))?.lines ?? [])
    }
}
