/// The file systems that are mounted on a device, as `/proc/PID/mountinfo` lists them.
public struct MountTable: Sendable {
    public struct Entry: Hashable, Sendable {
        public var point: String
        public var type: String
        /// With the folder in it, if only that is mounted.
        public var source: String

        /// Whether other devices get the same files from this source.
        public var isShared: Bool {
            // Each server of a cluster may mount it from itself.
            if type == "fuse.glusterfs" { return true }
            let types = ["nfs", "nfs4", "cifs", "smb3", "ceph", "lustre", "fuse.sshfs", "fuse.rclone", "fuse.juicefs"]
            let host = source.drop { $0 == "/" }.split(separator: "@").last ?? ""
            return types.contains(type)
                && !["localhost:", "localhost/", "127.", "[::1]"].contains { host.hasPrefix($0) }
        }
    }

    /// Without those that a later mount hides.
    public private(set) var entries: [Entry] = []

    /// - Parameter root: where the reader of the file sees the device's `/`.
    public init(_ text: String, root: String = "") {
        for line in text.utf8.split(separator: UInt8(ascii: "\n")) {
            let words = line.split(separator: UInt8(ascii: " ")).map(Substring.init)
            guard let dash = words.firstIndex(of: "-"), dash > 4, dash + 2 < words.count else { continue }
            let (folder, point) = (Self.unescaped(words[3]), Self.unescaped(words[4]))
            guard point == root || point.hasPrefix(root + "/") else { continue }
            let entry = Entry(
                point: point == root ? "/" : String(point.dropFirst(root.count)), type: String(words[dash + 1]),
                source: Self.unescaped(words[dash + 2]) + (folder == "/" ? "" : folder))
            entries.removeAll { $0.point == entry.point }
            entries.append(entry)
        }
    }

    /// It is empty if the file can't be read.
    public init(file: String, root: String = "") {
        self.init(String(decoding: (try? DurableFile(path: file).read()) ?? [], as: UTF8.self), root: root)
    }

    /// The file system that has this path.
    public func entry(of path: String) -> Entry? {
        entries.filter { $0.point == "/" || (path + "/").hasPrefix($0.point + "/") }
            .max { $0.point.utf8.count < $1.point.utf8.count }
    }

    /// The kernel and `/etc/fstab` write a space as `\040`.
    public static func unescaped(_ word: Substring) -> String {
        var (bytes, rest): ([UInt8], Substring.UTF8View.SubSequence) = ([], word.utf8)
        while let byte = rest.popFirst() {
            let code = byte == 0x5C ? UInt8(String(decoding: rest.prefix(3), as: UTF8.self), radix: 8) : nil
            if code != nil { rest = rest.dropFirst(3) }
            bytes.append(code ?? byte)
        }
        return String(decoding: bytes, as: UTF8.self)
    }
}
