import CFileSystem
import Glibc
import Runtime

/// A mounted file system, and the names by which the kernel's events know it.
struct FileSystem: Sendable {
    enum Kind: String { case ext4, xfs, btrfs }

    static let pageSize = UInt64(sysconf(Int32(_SC_PAGESIZE)))

    let kind: Kind
    /// The same for all its mounts and subvolumes.
    let key: String
    /// The superblock's device number, as the kernel stores it.
    let device: UInt64
    /// The name of its `backing_dev_info`. The partitions of a disk share it.
    let backingDevice: String
    let blockSize: UInt64
    /// By the mount's ID.
    let mountPoints: [Int32: String]

    init(of folder: OpenFile, mount id: Int32) throws {
        let mounts = try KernelFile.text("/proc/self/mountinfo").split(separator: "\n").compactMap(Mount.init)
        guard let mount = mounts.first(where: { $0.id == id }) else { throw EventsUnavailable("its mount is gone") }
        guard let kind = Kind(rawValue: mount.type) else {
            throw EventsUnavailable("the file system is \(mount.type), and not ext4, XFS or Btrfs")
        }
        // With these, a write may leave no dirty page.
        if let option = mount.options.first(where: ["data=journal", "dax", "dax=always", "dax=inode"].contains) {
            throw EventsUnavailable("the file system is mounted with \(option)")
        }
        var status = statvfs()
        try folder.check("read", fstatvfs(folder.descriptor, &status))
        let minorBits: UInt64 = 20
        let name = kind == .btrfs ? try Self.btrfsUUID(folder) : String(status.f_fsid)
        let entry = kind == .btrfs ? "/sys/fs/btrfs/\(name)" : "/sys/dev/block/\(mount.device)"
        guard let backingDevice = KernelFile.linkedName("\(entry)/bdi") ?? KernelFile.linkedName("\(entry)/../bdi")
        else { throw FileError("read", "\(entry)/bdi") }
        self.kind = kind
        self.backingDevice = backingDevice
        key = "\(kind) \(mount.device) \(backingDevice) \(name) \(status.f_bsize)"
        device = mount.device.split(separator: ":").reduce(0) { $0 << minorBits | (UInt64($1) ?? 0) }
        blockSize = UInt64(status.f_bsize)
        mountPoints = mounts.filter { $0.device == mount.device }.reduce(into: [:]) { $0[$1.id] = $1.point }
    }

    /// The most pages that a folio of the page cache can have.
    var folioLimit: UInt64 {
        // Without transparent huge pages, as on a Raspberry Pi, a folio is no larger than a block needs.
        if access("/sys/kernel/mm", F_OK) == 0, access("/sys/kernel/mm/transparent_hugepage", F_OK) != 0 {
            return max(1, blockSize / Self.pageSize)
        }
        let release = (try? KernelFile.text("/proc/sys/kernel/osrelease")) ?? ""
        let version = release.split { !$0.isNumber }.prefix(2).compactMap { Int($0) }
        let firstWithLargeFolios = [6, 16]
        if kind != .xfs, version.count == 2, version.lexicographicallyPrecedes(firstWithLargeFolios) { return 1 }
        // As many as one page table maps.
        return Self.pageSize / UInt64(MemoryLayout<UInt64>.size)
    }

    private static func btrfsUUID(_ folder: OpenFile) throws -> String {
        var bytes = [UInt8](repeating: 0, count: Int(BTRFS_FSID_SIZE))
        try folder.check("read", fs_btrfs_uuid(folder.descriptor, &bytes))
        let digits = bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }
        let groups: [Range<Int>] = [0..<4, 4..<6, 6..<8, 8..<10, 10..<16]
        return groups.map { digits[$0].joined() }.joined(separator: "-")
    }

    /// A line of `mountinfo`.
    private struct Mount {
        let id: Int32
        let device: String
        let point: String
        let type: String
        let options: [String]

        init?(_ line: Substring) {
            let words = line.utf8.split(separator: UInt8(ascii: " ")).map { String(decoding: $0, as: UTF8.self) }
            guard words.count >= 10, let id = Int32(words[0]) else { return nil }
            self.id = id
            device = words[2]
            point = words[4]
            type = words[words.count - 3]
            options = words[words.count - 1].split(separator: ",").map(String.init)
        }
    }
}

/// The inode that a `struct file_handle` stands for. The self-test proves the layout.
struct InodeHandle: Equatable {
    private static let headerSize = 8
    private static let sizeLimit = 128

    private enum Layout: Int32 {
        case inode32 = 0x01
        case inode64 = 0x81
        case btrfs = 0x4D
    }

    var inode: UInt64 = 0
    /// Each subvolume of Btrfs has its own inode numbers.
    var subvolume: UInt64?

    /// - Returns: also the handle's length; nil for an unknown layout.
    static func parse(_ bytes: UnsafeRawBufferPointer) -> (file: InodeHandle, length: Int)? {
        guard bytes.count >= headerSize + 8 else { return nil }
        let length = headerSize + Int(bytes.loadUnaligned(as: UInt32.self))
        guard length <= bytes.count else { return nil }
        let first = bytes.loadUnaligned(fromByteOffset: headerSize, as: UInt64.self)
        switch Layout(rawValue: bytes.loadUnaligned(fromByteOffset: 4, as: Int32.self)) {
        case .inode32: return (InodeHandle(inode: first & UInt64(UInt32.max)), length)
        case .inode64: return (InodeHandle(inode: first), length)
        case .btrfs where length >= headerSize + 16:
            let subvolume = bytes.loadUnaligned(fromByteOffset: headerSize + 8, as: UInt64.self)
            return (InodeHandle(inode: first, subvolume: subvolume), length)
        default: return nil
        }
    }

    static func of(_ file: OpenFile) throws -> (file: InodeHandle, mount: Int32) {
        var bytes = [UInt8](repeating: 0, count: headerSize + sizeLimit)
        bytes[0] = UInt8(sizeLimit)
        var mount: Int32 = 0
        guard fs_handle(file.descriptor, &bytes, &mount) == 0, let handle = bytes.withUnsafeBytes(parse)?.file,
            try handle.inode == file.status().st_ino
        else { throw EventsUnavailable("the file system has no file handles like those of ext4, XFS or Btrfs") }
        return (handle, mount)
    }
}

/// Reads procfs, sysfs and tracefs, whose files tell no size.
enum KernelFile {
    static func text(_ path: String) throws -> String {
        let file = try OpenFile(open(path, O_RDONLY | O_CLOEXEC), path)
        var text: [UInt8] = []
        var buffer = [UInt8](repeating: 0, count: 4_096)
        while true {
            let count = read(file.descriptor, &buffer, buffer.count)
            try file.check("read", count < 0 ? -1 : 0)
            if count == 0 { return String(decoding: text, as: UTF8.self) }
            text += buffer[..<count]
        }
    }

    /// The last name of the path to which a link leads.
    static func linkedName(_ path: String) -> String? {
        guard let target = realpath(path, nil) else { return nil }
        defer { free(target) }
        return String(cString: target).split(separator: "/").last.map(String.init)
    }
}
