import Contracts
import Glibc
import Logging

/// A ``DurableFile`` in a service's state directory, which a worn SD card may damage.
///
/// A damaged file is set aside, and then reads as a missing one. So a service has one case to handle, also if it
/// crashes before it has rebuilt the file. See docs/decisions/0073-damaged-files.md.
public struct StateFile: Sendable {
    private let name: String
    private let file: DurableFile
    private let spare: DurableFile?
    private let damaged: DamagedFiles

    public var path: String { file.path }

    /// - Parameter hasSpare: whether a second file has the same content. That is for what nobody else knows.
    public init(_ name: String, in directory: String, hasSpare: Bool = false) {
        self.name = name
        file = DurableFile(path: "\(directory)/\(name)")
        spare = hasSpare ? DurableFile(path: file.path + ".spare") : nil
        damaged = DamagedFiles(in: directory)
    }

    /// The decoded content; nil if the file is missing or damaged. The file and its spare replace each other.
    ///
    /// - Parameter decode: throws or returns nil for damaged bytes. It never gets a file that is empty or all zeros.
    /// - Throws: ``FileError`` for a failure that is no damage, such as a missing permission.
    public func read<T>(_ decode: ([UInt8]) throws -> T?) throws -> T? {
        let found = try read(file, named: name, decode)
        guard let spare else { return found?.value }
        let second = try read(spare, named: name + ".spare", decode)
        // A repair that fails, as on a full disk, is tried again at the next start.
        if let found, found.bytes != second?.bytes {
            try? writeSpare(found.bytes)
        } else if found == nil, let second {
            damaged.report(name)
            try? file.write(second.bytes)
        }
        return (found ?? second)?.value
    }

    private func read<T>(
        _ file: DurableFile, named name: String, _ decode: ([UInt8]) throws -> T?
    ) throws -> (bytes: [UInt8], value: T)? {
        do {
            guard let bytes = try file.read() else { return nil }
            // Zeros would be a valid key.
            if bytes.contains(where: { $0 != 0 }), let value = try? decode(bytes) { return (bytes, value) }
        } catch let error as FileError where error.isDamage {}
        try damaged.setAside(name)
        return nil
    }

    /// The content is durable on return.
    ///
    /// - Parameter updatesSpare: false for a change that the service can do without.
    /// - Throws: ``FileError``.
    public func write(_ bytes: [UInt8], updatesSpare: Bool = true) throws {
        try file.write(bytes)
        if updatesSpare { try writeSpare(bytes) }
    }

    private func writeSpare(_ bytes: [UInt8]) throws {
        guard let spare else { return }
        do { try spare.write(bytes) } catch let error as FileError where error.isDiskFull {
            // No spare is better than an outdated one.
            unlink(spare.path)
        }
    }

    /// - Throws: ``FileError``.
    public func remove() throws {
        for path in [spare?.path, file.path].compactMap(\.self) where unlink(path) != 0 && errno != ENOENT {
            throw FileError("remove", path)
        }
    }
}

/// The folder `damaged` in a service's state directory. It has the newest damaged version of each file, or an empty
/// file in the name of something else that was lost.
public struct DamagedFiles: Sendable {
    /// The name of the health check that tells of them.
    public static let checkName = "files"
    /// Seconds for which it does.
    private static let reportTime = 7 * 86_400

    private let directory: String
    private var folder: String { "\(directory)/damaged" }

    public init(in directory: String) { self.directory = directory }

    private func place(of name: String) -> String { "\(folder)/\(name.replacing("/", with: "-"))" }

    /// Moves a file of the state directory here, if it exists.
    ///
    /// - Throws: ``FileError``.
    public func setAside(_ name: String) throws {
        let path = "\(directory)/\(name)"
        guard access(path, F_OK) == 0 else { return }
        mkdir(folder, 0o700)
        // A full disk may have no room for the folder.
        guard rename(path, place(of: name)) == 0 || rename(path, path + ".damaged") == 0 else {
            throw FileError("set aside", path)
        }
        report(name)
    }

    /// Tells the log and the health check that something was damaged or missing.
    public func report(_ name: String) {
        Logger(label: "disk").warning("\(name) was damaged or missing on this device's disk")
        mkdir(folder, 0o700)
        let file = open(place(of: name), O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
        guard file >= 0 else { return }
        futimens(file, nil)
        close(file)
    }

    /// What was reported in the last week, in ascending order.
    public var names: [String] {
        guard let entries = opendir(folder) else { return [] }
        defer { closedir(entries) }
        var names: [String] = []
        while let entry = readdir(entries) {
            let name = withUnsafeBytes(of: &entry.pointee.d_name) {
                String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self)
            }
            var status = stat()
            guard !name.hasPrefix("."), stat("\(folder)/\(name)", &status) == 0 else { continue }
            if abs(time(nil) - status.st_mtim.tv_sec) < Self.reportTime { names.append(name) }
        }
        return names.sorted()
    }

    /// It passes, because other checks tell what could not be rebuilt. Nil if there is nothing to report.
    var check: HealthCheck? {
        let names = names
        return names.isEmpty ? nil : HealthCheck(.pass, "damaged or missing: \(names.joined(separator: ", "))")
    }
}

extension FileError {
    /// Whether the disk or its file system can't deliver the file's content.
    public var isDamage: Bool { [EIO, EBADMSG, EUCLEAN, EFBIG].contains(code) }
}
