import CSystemCalls
import Glibc
import OCICore

/// An argument of a system call. A text or bytes stand for their address.
protocol CallArgument {}
extension Int: CallArgument {}
extension Int32: CallArgument {}
extension String: CallArgument {}
extension [UInt8]: CallArgument {}
extension UnsafeMutableRawBufferPointer: CallArgument {}

/// For the calls that the C library has no function for, or none that Swift can use.
///
/// - Returns: -1 for an error, as `errno` says.
@discardableResult
func systemCall(_ number: Int32, _ arguments: any CallArgument...) -> Int {
    var copies: [UnsafeMutableRawBufferPointer] = []
    func address(_ bytes: [UInt8]) -> Int {
        copies.append(.allocate(byteCount: bytes.count, alignment: 8))
        copies[copies.count - 1].copyBytes(from: bytes)
        return Int(bitPattern: copies[copies.count - 1].baseAddress)
    }
    let words =
        arguments.map { argument in
            switch argument {
            case let number as Int32: Int(number)
            case let text as String: address(text.rawBytes + [0])
            case let bytes as [UInt8]: address(bytes)
            case let buffer as UnsafeMutableRawBufferPointer: Int(bitPattern: buffer.baseAddress)
            default: argument as? Int ?? 0
            }
        } + [0, 0, 0, 0, 0, 0]
    let (result, error) = (linux_call(Int(number), words[0], words[1], words[2], words[3], words[4], words[5]), errno)
    for copy in copies { copy.deallocate() }
    errno = error
    return result
}

extension RuntimeError {
    /// With the reason that `errno` has.
    init(failed what: String, code: Int32 = errno) { self.init("\(what): \(String(cString: strerror(code)))") }
}

/// - Returns: the result of a call that has not failed.
@discardableResult
func checked<Result: BinaryInteger>(_ result: Result, _ what: @autoclosure () -> String) throws(RuntimeError) -> Result
{
    guard result < 0 else { return result }
    let code = errno
    throw RuntimeError(failed: what(), code: code)
}

extension String {
    /// For the C library, with the bytes that it stands for.
    var forC: [CChar] { rawBytes.map { CChar(truncatingIfNeeded: $0) } + [0] }

    init(fromC text: UnsafePointer<CChar>) {
        self.init(rawBytes: UnsafeRawBufferPointer(start: text, count: strlen(text)))
    }
}

/// Flags that the C library has only with `_GNU_SOURCE`.
enum Linux {
    static let (newMounts, newControlGroups, newIPC, newNetwork) = (0x20000, 0x200_0000, 0x800_0000, 0x4000_0000)
    static let (readOnly, remount, bind, recursive) = (1, 0x20, 0x1000, 0x4000)
    static let (privateMount, slaveMount, sharedMount, detach) = (0x40000, 0x80000, 0x100000, 2)
    static let onlyPath: Int32 = 0o10000000
}

/// An open file. It is closed when nobody has it any more.
final class Descriptor: Sendable {
    let number: Int32

    init(_ result: some BinaryInteger, _ what: @autoclosure () -> String) throws(RuntimeError) {
        number = Int32(try checked(result, what()))
    }

    convenience init(path: String, _ flags: Int32 = O_RDONLY, mode: mode_t = 0o600) throws(RuntimeError) {
        try self.init(open(path.forC, flags | O_CLOEXEC, mode), path)
    }

    deinit { close(number) }

    /// Its link in /proc.
    var path: String { "/proc/self/fd/\(number)" }

    /// - Returns: nil for an error, and none at the end.
    func read(limit: Int = 4_096, at place: Int? = nil) -> [UInt8]? {
        var count = 0
        let bytes = [UInt8](unsafeUninitializedCapacity: limit) { buffer, used in
            count =
                place.map { pread(number, buffer.baseAddress, limit, $0) }
                ?? Glibc.read(number, buffer.baseAddress, limit)
            used = max(0, count)
        }
        return count < 0 ? nil : bytes
    }

    func write(_ bytes: UnsafeRawBufferPointer) throws(RuntimeError) {
        var done = 0
        while let start = bytes.baseAddress, done < bytes.count {
            done += try checked(
                Glibc.write(number, start + done, bytes.count - done),
                "\(Files().target(of: path) ?? "a file") can't be written")
        }
    }

    func write(_ bytes: [UInt8]) throws { try bytes.withUnsafeBytes { try write($0) } }

    /// Waits until one of them can be read, or has ended.
    ///
    /// - Returns: the first such one; nil after the time.
    static func wait(for files: [Descriptor], seconds: Double) -> Descriptor? {
        var asked = files.map { pollfd(fd: $0.number, events: Int16(POLLIN), revents: 0) }
        while poll(&asked, nfds_t(asked.count), Int32(seconds * 1_000)) < 0, errno == EINTR {}
        return zip(files, asked).first { $1.revents != 0 }?.0
    }
}

/// The files of the device.
struct Files: KernelView {
    func bytes(_ path: String) throws(RuntimeError) -> [UInt8] {
        let file = try Descriptor(path: path)
        var all: [UInt8] = []
        while true {
            guard let more = file.read(limit: all.isEmpty ? 4_096 : 65_536) else { throw RuntimeError(failed: path) }
            if more.isEmpty { return all }
            all += more
        }
    }

    func read(_ path: String) throws(RuntimeError) -> String { String(rawBytes: try bytes(path)) }

    /// In place, as the kernel's own files need it.
    func write(_ text: String, to path: String, mode: mode_t = 0o600) throws {
        try Descriptor(path: path, O_WRONLY | O_CREAT | O_TRUNC, mode: mode).write(text.rawBytes)
    }

    /// Nobody sees a part of it.
    func replace(_ path: String, by bytes: [UInt8], mode: mode_t = 0o600) throws {
        let file = try Descriptor(path: path + ".new", O_WRONLY | O_CREAT | O_TRUNC, mode: mode)
        try file.write(bytes)
        fchmod(file.number, mode)
        // CRIU reads a checkpoint as the users of its container.
        if let old = status(of: path) { fchown(file.number, old.user, old.group) }
        try checked(rename((path + ".new").forC, path.forC), path)
    }

    func exists(_ path: String) -> Bool { access(path.forC, F_OK) == 0 }

    /// - Returns: whether it was there.
    @discardableResult
    func remove(_ path: String) -> Bool { unlink(path.forC) == 0 }

    /// With the folders above it.
    func makeFolder(_ path: String, mode: mode_t) {
        if path != "/", !exists(path.parentFolder) { makeFolder(path.parentFolder, mode: mode) }
        if mkdir(path.forC, mode) == 0 { chmod(path.forC, mode) }
    }

    func removeTree(_ path: String) {
        guard !remove(path), errno == EISDIR else { return }
        for name in names(in: path) { removeTree("\(path)/\(name)") }
        rmdir(path.forC)
    }

    func target(of link: String) -> String? {
        withUnsafeTemporaryAllocation(of: CChar.self, capacity: 4_096) { buffer in
            let count = buffer.baseAddress.map { readlink(link.forC, $0, buffer.count) } ?? -1
            return count < 0 ? nil : String(rawBytes: UnsafeRawBufferPointer(start: buffer.baseAddress, count: count))
        }
    }

    func realPath(_ path: String) -> String? {
        guard let found = realpath(path.forC, nil) else { return nil }
        defer { free(found) }
        return String(fromC: found)
    }

    func status(of path: String) -> FileStatus? {
        var found = stat()
        guard stat(path.forC, &found) == 0 else { return nil }
        var status = FileStatus(device: UInt64(found.st_dev), inode: UInt64(found.st_ino))
        (status.mode, status.names, status.size) = (found.st_mode, Int(found.st_nlink), found.st_size)
        (status.user, status.group) = (found.st_uid, found.st_gid)
        return status
    }

    func names(in folder: String) -> [String] {
        guard let entries = opendir(folder.forC) else { return [] }
        defer { closedir(entries) }
        var names: [String] = []
        while let entry = readdir(entries), let offset = MemoryLayout<dirent>.offset(of: \.d_name) {
            let name = String(fromC: UnsafeRawPointer(entry).advanced(by: offset).assumingMemoryBound(to: CChar.self))
            if name != ".", name != ".." { names.append(name) }
        }
        return names
    }

    func mount(ofFolder path: String) throws(RuntimeError) -> String {
        let folder = try Descriptor(path: path, Linux.onlyPath | O_DIRECTORY)
        defer { withExtendedLifetime(folder) {} }
        guard let mount = Fields(try read("/proc/self/fdinfo/\(folder.number)"))["mnt_id"] else {
            throw RuntimeError("\(path) can't be checked")
        }
        return mount
    }

    /// Visits a file, and all in it on the same file system. It follows no link but one at its start that ends with a slash.
    ///
    /// - Parameter visit: returns whether to look into a folder; nil to end the walk.
    @discardableResult
    func walk(_ path: String, on device: dev_t? = nil, _ visit: (String, stat) -> Bool?) -> Bool {
        var found = stat()
        guard lstat(path.forC, &found) == 0 else { return true }
        guard let enters = visit(path, found) else { return false }
        guard enters, found.st_mode & S_IFMT == S_IFDIR, found.st_dev == device ?? found.st_dev else { return true }
        return names(in: path).allSatisfy { walk("\(path.before("/") ?? path)/\($0)", on: found.st_dev, visit) }
    }
}

let files = Files()

/// Microseconds since the device has started.
var now: Int {
    var time = timespec()
    clock_gettime(CLOCK_MONOTONIC, &time)
    return time.tv_sec * 1_000_000 + time.tv_nsec / 1_000
}

/// A process that waits for a disk or a NAS can't be stopped. So this ends after some seconds.
func waitUntil(_ what: String, seconds: Int = 10, _ condition: () throws -> Bool) throws {
    let end = now + seconds * 1_000_000
    var delay: UInt32 = 50
    while try !condition() {
        guard now < end else { throw RuntimeError("\(what) took too long") }
        usleep(delay)
        delay = min(delay * 2, 1_000)
    }
}
