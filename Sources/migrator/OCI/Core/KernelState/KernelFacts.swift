/// What the kernel holds for an app. Each checkpoint has the list. The target compares it with the restored app, and
/// puts back what CRIU has forgotten.
///
/// Each fact has a name, such as `process 7, file 3, lock POSIX 0-EOF`, and a value. Both are the same on every device
/// and in every version of Poise: they have the container's numbers of processes and its paths, and no numbers of
/// inodes.
package struct KernelFacts: Equatable, Sendable {
    /// In a checkpoint. Those of the first versions of Poise have none.
    package static let fileName = "kernel-state"
    package static let sizeLimit = 64 << 20

    package var values: [String: String] = [:]

    package init() {}

    package subscript(name: String) -> String? {
        get { values[name] }
        set { values[name] = newValue }
    }

    /// A line for each.
    package var encoded: String {
        values.sorted { $0.key < $1.key }.map { "\(Self.escaped($0))\t\(Self.escaped($1))\n" }.joined()
    }

    package init(encoded text: String) {
        for line in text.lines {
            if let (name, value) = line.cut(at: "\t") { values[Self.unescaped(name)] = Self.unescaped(value) }
        }
    }

    private static func escaped(_ text: String) -> String {
        let special: (UInt8) -> Bool = { $0 == 37 || $0 == 9 || $0 == 10 }
        guard text.utf8.contains(where: special) else { return text }
        return String(rawBytes: text.rawBytes.flatMap { special($0) ? ("%" + [$0].hexDigits).rawBytes : [$0] })
    }

    private static func unescaped(_ text: String) -> String {
        guard text.utf8.contains(37) else { return text }
        var (rest, bytes) = (text.rawBytes[...], [UInt8]())
        while let byte = rest.popFirst() {
            let escaped = byte == 37 ? [UInt8](hexDigits: String(rawBytes: rest.prefix(2)))?.first : nil
            bytes.append(escaped ?? byte)
            if escaped != nil { rest = rest.dropFirst(2) }
        }
        return String(rawBytes: bytes)
    }

    /// An app that goes on from a copy finds its connections closed.
    package mutating func forgetConnections() {
        let connections = Set(values.keys.compactMap { $0.before(", peer") })
        values = values.filter {
            !connections.contains($0.key.before(", peer") ?? $0.key.cut(at: ", option ")?.before ?? "")
        }
    }

    /// Removes the facts that no restored app shows: see ``OutsideConnection``.
    ///
    /// - Returns: the ports, by the names of their sockets.
    package mutating func takeSourcePorts() -> [String: UInt16] {
        var ports: [String: UInt16] = [:]
        for (fact, value) in values {
            guard let socket = fact.before(OutsideConnection.portDetail) else { continue }
            ports[socket] = UInt16(value)
            values[fact] = nil
        }
        return ports
    }

    /// The names of those that no longer hold, in ascending order.
    package func missing(in present: KernelFacts) -> [String] {
        values.filter { present[$0.key] != $0.value }.keys.sorted()
    }

    /// For people.
    package func difference(_ name: String, to present: KernelFacts) -> String {
        let file = Repair.subject(of: name).flatMap { $0.name.cut(at: "file") == nil ? nil : self[$0.name] }
        let change = present[name].map { " was \(self[name] ?? ""), and is \($0) now" } ?? " is missing"
        return (name + (file.map { " (\($0))" } ?? "") + change).printable
    }
}

/// How a fact can be made true again. It comes from another device: so only what the app may do by itself is among
/// these.
package enum Repair: Equatable, Sendable {
    /// Those that can be changed after a file was opened: O_APPEND and O_NONBLOCK.
    case flags(Int32)
    case option(SocketOption, Int32)
    /// A socket for pings gets only the answers with its number. These are the bytes of a `sockaddr`.
    case address([UInt8])
    case multicast(MulticastGroup, interface: String)
    /// A process loses its locks on a file when it closes the file under any number. CRIU does that when it has mapped
    /// the file. These are the bytes of a `struct flock`, for which only the process itself can ask.
    case lock([UInt8])
    /// Where the process remembers the numbers that a file had on the other device.
    case identity(old: [UInt8], addresses: [UInt])
    /// Where psutil remembers the start times that processes had on the other device.
    case psutilTimes([PsutilTime])
    case endOfFolder
    /// The reader of a named pipe has not seen a writer yet. Only the process itself can open the pipe again.
    case awaitWriter

    package static let awaitedWriter = "wait for a writer"
    package static let changeableFlags: Int32 = 0o6000

    /// The open file, the supervisor's service or the library that a fact is about, and the rest of its name.
    package static func subject(of fact: String) -> (name: String, detail: String)? {
        guard let (process, rest) = fact.cut(at: ", "), let (file, detail) = rest.cut(at: ", "),
            process.hasPrefix("process "),
            file.hasPrefix("file ") || file.hasPrefix("service ") || file == PsutilTime.subject
        else { return nil }
        return ("\(process), \(file)", detail)
    }

    /// Whether the process itself must make a system call for the fact, which it can only when CRIU has let go of it.
    package static func needsProcess(_ fact: String) -> Bool {
        subject(of: fact).map { $0.detail.hasPrefix("lock POSIX ") || $0.detail == awaitedWriter } ?? false
    }

    package init?(detail: String, value: String) {
        let words = value.words
        if detail == "flags", let flags = Int32(value, radix: 8) {
            self = .flags(flags & Self.changeableFlags)
        } else if detail == FolderPosition.detail, value == FolderPosition.end.rawValue {
            self = .endOfFolder
        } else if detail == Self.awaitedWriter {
            self = .awaitWriter
        } else if let name = detail.after("option "), let option = SocketOption.named(name), let number = Int32(value) {
            self = .option(option, number)
        } else if detail == "address", words.count == 3, let host = SocketAddress(host: words[0]),
            let port = UInt16(words[2])
        {
            self = .address(Array(host.bytes[..<2]) + port.networkBytes + Array(host.bytes[4..<28]))
        } else if let (host, interface) = detail.after("multicast group ")?.cut(at: " on "),
            let group = SocketAddress(host: host)
        {
            let senders = words.dropFirst().prefix(MulticastGroup.senderLimit).compactMap(SocketAddress.init(host:))
            self = .multicast(
                MulticastGroup(address: group, wantsSenders: words.first == "only", senders: senders),
                interface: interface)
        } else if let (first, last) = detail.after("lock POSIX ")?.cut(at: "-"), let start = Int64(first), start >= 0,
            let end = last == "EOF" ? start - 1 : Int64(last), end >= start - 1, end < .max
        {
            self = .lock(
                [value == "WRITE" ? 1 : 0].padded(to: 8) + start.nativeBytes
                    + (end - start + 1).nativeBytes.padded(to: 16))
        } else if detail == "identity", let old = words.first.flatMap([UInt8].init(hexDigits:)), old.count == 16 {
            self = .identity(old: old, addresses: words.dropFirst().compactMap { UInt($0) })
        } else if detail == PsutilTime.detail, case let times = words.compactMap(PsutilTime.init(word:)),
            times.count == words.count
        {
            self = .psutilTimes(times)
        } else {
            return nil
        }
    }
}
