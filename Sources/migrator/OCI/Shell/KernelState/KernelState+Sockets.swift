import CSystemCalls
import Glibc
import OCICore

/// A socket of the app, open in this process.
struct AppSocket {
    let file: Descriptor

    /// - Parameter question: as many bytes as the answer may have.
    func ask(_ level: Int32, _ option: Int32, _ question: [UInt8]) -> [UInt8]? {
        var (bytes, length) = (question, socklen_t(question.count))
        return getsockopt(file.number, level, option, &bytes, &length) == 0 ? bytes : nil
    }

    func number(_ level: Int32, _ option: Int32) -> Int32? { ask(level, option, [0, 0, 0, 0])?.native(at: 0) }
    func set(_ level: Int32, _ option: Int32, _ bytes: [UInt8]) {
        setsockopt(file.number, level, option, bytes, socklen_t(bytes.count))
    }

    /// - Parameter call: getsockname or getpeername.
    func name(_ call: Int32) -> [UInt8]? {
        var (bytes, length) = ([UInt8](repeating: 0, count: SocketAddress.size), socklen_t(SocketAddress.size))
        let result = bytes.withUnsafeMutableBytes { bytes in
            withUnsafeMutableBytes(of: &length) { systemCall(call, file.number, bytes, $0) }
        }
        return result == 0 ? bytes : nil
    }

    var address: String { SocketAddress(name(SYS_getsockname) ?? []).fact }

    /// Sends a packet without data, which the peer must answer. Call it only while the app stands still.
    func probe() {
        let (tcp, repair, reuse): (Int32, Int32, Int32) = (6, 19, 2)
        guard let reuses = number(SOL_SOCKET, reuse) else { return }
        // The kernel sends it when the repair mode ends, and forgets the other option.
        for value: Int32 in [1, 0] { set(tcp, repair, value.nativeBytes) }
        set(SOL_SOCKET, reuse, reuses.nativeBytes)
    }
}

/// The file through which clients reach a Unix socket.
struct SocketFile {
    /// The inodes of the socket and of its file.
    var socket: UInt64
    var inode: UInt64
    /// The name that it was given, and the path that it has now.
    var bound: String
    var path: String
}

/// CRIU forgets multicast groups, most options, and the number of a socket for pings.
extension KernelState {
    private static let (joinGroup, groupFilter): (Int32, Int32) = (42, 48)

    func describe(_ socket: AppSocket, _ name: String) throws {
        let (stream, raw, netlink, lastPeer): (Int32, Int32, Int32, Int32) = (1, 3, 16, 28)
        let found = [39, 3, 38, 30].map { socket.number(SOL_SOCKET, $0) ?? 0 }
        // Both types of a netlink socket do the same, and CRIU always makes the second.
        let (family, type, isListening) = (found[0], found[0] == netlink ? raw : found[1], found[3] != 0)
        facts["\(name), kind"] =
            "family \(family), type \(type), protocol \(found[2])" + (isListening ? ", listening" : "")
        // A connection that a server has accepted only shows the server's file.
        if family == AF_UNIX, isListening || type != stream { return try describeFile(of: socket, name) }
        guard family == AF_INET || family == AF_INET6 else { return }
        if type != stream || isListening {
            facts["\(name), address"] = socket.address
        } else if isRestored || socket.name(SYS_getpeername) != nil {
            // The other side may close it at any time. So the kernel is asked for the peer that it has had.
            let peer = socket.ask(SOL_SOCKET, lastPeer, Array(repeating: 0, count: family == AF_INET ? 16 : 28))
            facts["\(name), peer"] = SocketAddress(peer ?? []).fact
            if let own = socket.name(SYS_getsockname), let peer {
                connections[name] = OutsideConnection(own: SocketAddress(own), peer: SocketAddress(peer))
            }
        }
        for option in type == stream ? SocketOption.ofConnections : SocketOption.ofDatagrams {
            describe(option, of: socket, name)
        }
        if type != stream { try describeGroups(of: socket, name) }
    }

    private func describe(_ option: SocketOption, of socket: AppSocket, _ name: String) {
        facts["\(name), option \(option.name)"] = socket.number(option.level, option.number).map { "\($0)" }
    }

    private func describeFile(of socket: AppSocket, _ name: String) throws {
        let openItsFile = 0x89E0
        guard let file = try? Descriptor(systemCall(SYS_ioctl, socket.file.number, openItsFile, 0), ""),
            let status = files.status(of: file.path), status.names > 0
        else { return }
        let path = try withExtendedLifetime(file) { try self.path(of: file.path) }
        facts["\(name), its file"] =
            "\(path), mode \(String(status.mode & 0o7777, radix: 8)), owner "
            + "\(status.user):\(status.group), \(status.names) names"
        let bound = String(rawBytes: (socket.name(SYS_getsockname) ?? []).dropFirst(2).prefix { $0 != 0 })
        socketFiles.append(
            SocketFile(
                socket: files.status(of: socket.file.path)?.inode ?? 0, inode: status.inode, bound: bound, path: path))
    }

    private var groups: [MulticastGroup.Membership] {
        let all =
            multicastGroups
            ?? MulticastGroup.all(
                in: ["igmp", "igmp6"].compactMap { try? files.read("/proc/\(first)/net/\($0)") }.joined())
        multicastGroups = all
        return all
    }

    /// The kernel lists the groups of an interface. Each socket can be asked whether it is in one of them.
    private func describeGroups(of socket: AppSocket, _ name: String) throws {
        for entry in groups {
            guard let filter = socket.ask(entry.group.level, Self.groupFilter, entry.group.question(on: entry.index))
            else { continue }
            facts["\(name), multicast group \(entry.group.address.host) on \(entry.interface)"] = try entry.group
                .answered(filter).fact
        }
    }

    func putBack(_ repair: Repair, in socket: AppSocket, _ name: String) throws {
        switch repair {
        case .option(let option, let value):
            socket.set(option.level, option.number, value.nativeBytes)
            describe(option, of: socket, name)
        case .address(let address) where facts["\(name), address"]?.hasSuffix(" port 0") == true:
            systemCall(SYS_bind, socket.file.number, address, address.count)
            facts["\(name), address"] = socket.address
        case .multicast(let group, let interface):
            // Each interface is in the group of all hosts.
            guard let index = groups.first(where: { $0.interface == interface })?.index else { return }
            socket.set(group.level, Self.joinGroup, group.request(on: index))
            if !group.senders.isEmpty { socket.set(group.level, Self.groupFilter, group.filter(on: index)) }
            // The group is new in the kernel's list.
            multicastGroups = nil
            try describeGroups(of: socket, name)
        default: break
        }
    }
}

/// The connections of an app to hosts outside the site.
extension KernelState {
    func describeSourcePorts(_ runner: StepRunner) {
        for (name, connection) in connections {
            let port = (try? runner.askFirewall([connection.question]))?.first.flatMap(connection.sourcePort)
            facts[name + OutsideConnection.portDetail] = port.map { "\($0)" }
        }
    }

    /// If that fails, the connection is reset like one from the device's address.
    func putBack(sourcePorts: [String: UInt16], _ runner: StepRunner) throws {
        try runner.perform(sourcePorts.compactMap { connections[$0]?.translation(to: $1) })
    }

    /// A connection that can't go on from this device gets its reset now, and not when the app sends next.
    func probeConnections(leaving apps: Subnet) {
        for (name, connection) in connections where connection.leaves(apps) {
            if let file = try? openFiles[name]?.copy() { AppSocket(file: file).probe() }
        }
    }
}
