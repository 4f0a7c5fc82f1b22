import Contracts
import Glibc
import Identity

/// A small record that is replaced often, in a file of fixed size with two slots.
///
/// A write replaces the older slot, so an interrupted write leaves the previous record. It writes one page in place and no
/// metadata, so it is faster than ``DurableFile``.
///
/// Each slot holds two copies of its record. A copy has a tag, a version number, the length, the record and a digest. The valid
/// copy with the highest version counts. The second copy protects the newest record against a damaged bit. A record that need not be durable
/// has one copy, and the next one takes its slot.
public struct RecordFile: Sendable {
    /// Bytes from one slot to the next: the largest unit that a disk or the page cache writes at once.
    private static let slotSize = 16_384
    /// Bytes from one copy to the next. Both are in one page.
    private static let copySize = 2_048
    private static let fileSize = 2 * slotSize
    private static let tag: [UInt8] = Array("poise/record/1\0\0".utf8)
    /// Maximum number of bytes in a record.
    public static let limit = copySize - 16 - 8 - 4 - 32

    public let path: String

    public init(path: String) { self.path = path }

    /// The record, or nil if the file does not exist. A file of another size was written by ``DurableFile`` and is returned whole.
    /// - Throws: ``FileError``; ``RecordError`` if no copy is valid.
    public func read() throws -> [UInt8]? {
        guard let bytes = try stored() else { return nil }
        return bytes.count == Self.fileSize ? try newest(bytes).record : bytes
    }

    /// As ``read()``, for a caller that can't go on with an earlier record.
    ///
    /// - Throws: also ``RecordError`` if the other slot is wiped out, which may have had a newer record. An interrupted
    ///   write leaves a slot's tag, and a turned bit its second copy.
    public func readNewest() throws -> [UInt8]? {
        guard let bytes = try stored() else { return nil }
        guard bytes.count == Self.fileSize else { return bytes }
        let last = try newest(bytes)
        let other = last.number.isMultiple(of: 2) ? Self.slotSize : 0
        guard
            last.number == 0 || [other, other + Self.copySize].contains(where: { bytes[$0...].starts(with: Self.tag) })
        else { throw RecordError(path: path, reason: "is damaged: one of its slots is wiped out") }
        return last.record
    }

    /// Replaces the record. Call it from one task at a time.
    ///
    /// - Parameter isDurable: whether it is on the disk on return. If not, a power cut within the next half minute may bring back the record
    ///   before. A crash of the process doesn't.
    /// - Throws: ``FileError``, ``RecordError``. Then the file has the old or the new record.
    public func write(_ record: [UInt8], isDurable: Bool = true) throws {
        guard record.count <= Self.limit else {
            throw RecordError(path: path, reason: "holds at most \(Self.limit) bytes; the record has \(record.count)")
        }
        guard let bytes = try stored(), bytes.count == Self.fileSize else { return try create(record) }
        let last = try newest(bytes)
        let number = last.number + (last.isDurable ? 1 : 2)
        let file = open(path, O_WRONLY | O_CLOEXEC)
        guard file >= 0 else { throw FileError("write", path) }
        defer { close(file) }
        let slot = Self.slot(record, number, copies: isDurable ? 2 : 1)
        try Self.write(slot, to: file, at: Int(number % 2) * Self.slotSize, path: path)
        guard !isDurable || fdatasync(file) == 0 else { throw FileError("sync", path) }
    }

    /// Creates the file with its full size, so that later writes change no metadata.
    private func create(_ record: [UInt8]) throws {
        let bytes = Self.slot(record, 0)
        try DurableFile(path: path).write(bytes + [UInt8](repeating: 0, count: Self.fileSize - bytes.count))
        PageCache.forget(path)
    }

    private func stored() throws -> [UInt8]? {
        try DurableFile(path: path).read(limit: 1 << 20, isChangedInPlace: true)
    }

    private func newest(_ bytes: [UInt8]) throws -> (number: UInt64, record: [UInt8], isDurable: Bool) {
        let copies = [0, Self.copySize, Self.slotSize, Self.slotSize + Self.copySize].compactMap {
            Self.record(Array(bytes[$0..<$0 + Self.copySize]))
        }
        guard let newest = copies.max(by: { $0.number < $1.number }) else {
            throw RecordError(path: path, reason: "is damaged: no copy of its record is valid")
        }
        return (newest.number, newest.record, copies.count { $0.number == newest.number } == 2)
    }

    private static func slot(_ record: [UInt8], _ number: UInt64, copies: Int = 2) -> [UInt8] {
        var writer = ByteWriter()
        writer.raw(tag)
        writer.integer(number)
        writer.byteString(record)
        writer.value(Digest(of: writer.bytes, domain: "poise/record/1"))
        let copy = writer.bytes + [UInt8](repeating: 0, count: copySize - writer.bytes.count)
        return copy + (copies == 2 ? copy : [UInt8](repeating: 0, count: copySize))
    }

    private static func record(_ bytes: [UInt8]) -> (number: UInt64, record: [UInt8])? {
        var reader = ByteReader(bytes)
        guard let found = try? reader.raw(tag.count), found == tag, let number = try? reader.integer(UInt64.self),
            let record = try? reader.byteString("a record", limit: limit), case let end = reader.offset,
            let digest = try? reader.value(Digest.self),
            digest == Digest(of: Array(bytes[..<end]), domain: "poise/record/1")
        else { return nil }
        return (number, record)
    }

    private static func write(_ bytes: [UInt8], to file: Int32, at offset: Int, path: String) throws {
        var written = 0
        while written < bytes.count {
            let count = bytes[written...].withUnsafeBytes {
                pwrite(file, $0.baseAddress, $0.count, off_t(offset + written))
            }
            if count < 0 {
                if errno == EINTR { continue }
                throw FileError("write", path)
            }
            written += count
        }
    }
}

/// A record file is damaged, or a record is too large.
public struct RecordError: Error, CustomStringConvertible {
    public var path: String
    public var reason: String
    public var description: String { "\(path) \(reason)" }
}
