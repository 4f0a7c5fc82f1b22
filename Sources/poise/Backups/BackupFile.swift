import Contracts
import Glibc
import Identity
import Runtime

/// The file of `poise backup`: a tar archive in the POSIX format, to which the archives of devices are added.
final class BackupFile: Sendable {
    struct Member {
        /// Without a slash at its end.
        var name: [UInt8]
        /// The member that it is a hard link to.
        var link: [UInt8]?
        /// With all its headers.
        var range: Range<Int64>
        var content: Range<Int64>

        /// The first two parts of its name, such as `volumes/shop_data`.
        var folder: String {
            String(decoding: Array(name.split(separator: 0x2F).prefix(2).joined(separator: [0x2F])), as: UTF8.self)
        }
    }

    /// The name of members that cover files which have changed or vanished while they were saved.
    static let superseded = "superseded"
    /// Two blocks of zeros end an archive.
    static let ending = [UInt8](repeating: 0, count: 1_024)

    private let path: String
    private let file: Int32

    init(_ path: String, isWritten: Bool = false) throws {
        self.path = path
        file = open(path, (isWritten ? O_RDWR : O_RDONLY) | O_CLOEXEC)
        guard file >= 0 else { throw FileError("open", path) }
    }

    deinit { if file >= 0 { close(file) } }

    var size: Int64 { Int64(lseek(file, 0, SEEK_END)) }

    var freeBytes: Int64 {
        var status = statvfs()
        return fstatvfs(file, &status) == 0 ? Int64(status.f_bavail) * Int64(status.f_frsize) : .max
    }

    func read(_ range: Range<Int64>) throws -> [UInt8] {
        var bytes = [UInt8](repeating: 0, count: range.count)
        let count = pread(file, &bytes, bytes.count, off_t(range.lowerBound))
        guard count >= 0 else { throw FileError("read", "the backup") }
        guard count == bytes.count else { throw damage("it ends too early") }
        return bytes
    }

    func write(_ bytes: [UInt8], at offset: Int64) throws {
        var done = 0
        while done < bytes.count {
            let count = bytes[done...].withUnsafeBytes { pwrite(file, $0.baseAddress, $0.count, off_t(offset) + done) }
            guard count > 0 else { throw FileError("write", "the backup") }
            done += count
        }
    }

    func append(_ bytes: [UInt8]) throws { try write(bytes, at: size) }

    func append(file name: String, _ content: [UInt8]) throws {
        var archive = FileArchive()
        archive.add(AppFile(path: name, content: content))
        try append(archive.bytes.dropLast(Self.ending.count))
    }

    func cut(at length: Int64) throws {
        guard ftruncate(file, off_t(length)) == 0 else { throw FileError("write", "the backup") }
    }

    private func damage(_ reason: String) -> Problem {
        Problem(422, "damaged-archive", "the archive is damaged: \(reason)")
    }
}

// MARK: - Members

extension BackupFile {
    /// Reads the headers from `start` on, up to the archive's end or to `end`.
    ///
    /// It accepts only what tar writes for Poise. So a device can't hide a member here that tar would find.
    /// - Returns: where the last member ends.
    @discardableResult
    func eachMember(from start: Int64 = 0, to end: Int64? = nil, _ body: (Member) throws -> Void) throws -> Int64 {
        var (first, position) = (start, start)
        var extended: [String: [UInt8]] = [:]
        while position != end {
            let header = try read(position..<position + 512)
            if end == nil, header == Array(Self.ending[..<512]) { break }
            let type = header[156]
            guard Self.number(header[148..<156]) == Self.checksum(header), var length = Self.number(header[124..<136]),
                header[345] == 0, "0123456xL".utf8.contains(type)
            else { throw damage("there is no header at byte \(position)") }
            let isAboutNext = type > 0x39
            if !isAboutNext, let text = extended["size"] { length = Int64(String(decoding: text, as: UTF8.self)) ?? -1 }
            let limit: Int64 = isAboutNext ? (position == first ? 16 << 20 : -1) : type == 0x30 ? 1 << 50 : 0
            guard length >= 0, length <= limit else { throw damage("the member at byte \(position) has a wrong size") }
            let content = position + 512..<position + 512 + length
            position = (content.upperBound + 511) / 512 * 512
            guard position <= end ?? .max else { throw damage("it ends too early") }
            if isAboutNext {
                let bytes = try read(content)
                extended = type == 0x78 ? try records(bytes) : ["path": Array(bytes.prefix { $0 != 0 })]
                continue
            }
            let short = [UInt8](header[..<100].prefix { $0 != 0 })
            var name: [UInt8] = extended["GNU.sparse.name"] ?? extended["path"] ?? short
            if name.last == 0x2F, type == 0x35 { name.removeLast() }
            let target: [UInt8] = extended["linkpath"] ?? [UInt8](header[157..<257].prefix { $0 != 0 })
            let link = type == 0x31 ? target : nil
            guard Self.isPlain(name), Self.isPlain(link ?? name) else {
                throw damage("the member at byte \(first) has a name that leads elsewhere")
            }
            try body(Member(name: name, link: link, range: first..<position, content: content))
            (first, extended) = (position, [:])
        }
        guard first == position else { throw damage("it ends too early") }
        return position
    }

    /// Makes one member of these bytes, so that tar no longer finds the members in them.
    func supersede(_ range: Range<Int64>) throws {
        let header = FileArchive.header(of: AppFile(path: Self.superseded, content: []), size: range.count - 512)
        try write(header, at: range.lowerBound)
    }

    /// The records of an extended header: `LENGTH KEY=VALUE`, and a line end.
    private func records(_ bytes: [UInt8]) throws -> [String: [UInt8]] {
        var (records, rest) = ([String: [UInt8]](), bytes[...])
        while !rest.isEmpty {
            let digits = rest.prefix { $0 != 0x20 }
            guard let length = Int(String(decoding: digits, as: UTF8.self)), length > digits.count + 2,
                length <= rest.count
            else { throw damage("an extended header can't be read") }
            let record = rest.prefix(length - 1).dropFirst(digits.count + 1)
            let key = String(decoding: record.prefix { $0 != 0x3D }, as: UTF8.self)
            let isSparse = ["major", "minor", "name", "realsize"].contains { key == "GNU.sparse.\($0)" }
            guard isSparse || !key.hasPrefix("GNU."), record.first.map({ $0 > 0x20 }) == true else {
                throw damage("an extended header has an unknown key")
            }
            records[key] = Array(record.drop { $0 != 0x3D }.dropFirst())
            rest = rest.dropFirst(length)
        }
        return records
    }

    private static func isPlain(_ name: [UInt8]) -> Bool {
        !name.contains(0)
            && name.split(separator: 0x2F, omittingEmptySubsequences: false).allSatisfy {
                !$0.isEmpty && $0 != [0x2E, 0x2E]
            }
    }

    private static func number(_ field: ArraySlice<UInt8>) -> Int64? {
        if field.first == 0x80 {
            return field.dropFirst().dropLast(7).allSatisfy { $0 == 0 }
                ? field.suffix(7).reduce(0) { $0 << 8 | Int64($1) } : nil
        }
        return Int64(String(decoding: field.prefix { $0 != 0 && $0 != 0x20 }, as: UTF8.self), radix: 8)
    }

    /// It counts its own field as spaces.
    private static func checksum(_ header: [UInt8]) -> Int64 {
        var (sum, index) = (8 * 0x20, 0)
        while index < 512 {
            sum += Int(header[index])
            index += index == 147 ? 9 : 1
        }
        return Int64(sum)
    }
}

extension [Range<Int64>] {
    /// Adds a range that comes after all others.
    mutating func extend(_ range: Range<Int64>) {
        guard let last, last.upperBound == range.lowerBound else { return append(range) }
        self[count - 1] = last.lowerBound..<range.upperBound
    }

    var bytes: Int64 { reduce(0) { $0 + Int64($1.count) } }
}

/// Some members of a backup, as an archive of their own.
struct BackupChunks: AsyncSequence, Sendable {
    let file: BackupFile
    let ranges: [Range<Int64>]
    /// The archive breaks off before its end if its bytes have another digest.
    var digest: Digest?
    /// Whether it gets the end of an archive.
    var isArchive = true
    var progress: @Sendable (Int) -> Void = { _ in }

    func makeAsyncIterator() -> Iterator { Iterator(chunks: self, left: ranges.reversed()) }

    struct Iterator: AsyncIteratorProtocol {
        let chunks: BackupChunks
        /// The next one is the last. Nil after the end.
        var left: [Range<Int64>]?
        let digest = StreamingDigest()

        mutating func next() throws -> [UInt8]? {
            guard left != nil else { return nil }
            guard let range = left?.popLast() else {
                left = nil
                guard chunks.digest == nil || chunks.digest == digest.finish() else {
                    throw InputError("its files in the backup are damaged", "use another copy of the file")
                }
                return chunks.isArchive ? BackupFile.ending : nil
            }
            let end = Swift.min(range.upperBound, range.lowerBound + 262_144)
            if end < range.upperBound { left?.append(end..<range.upperBound) }
            let bytes = try chunks.file.read(range.lowerBound..<end)
            digest.update(bytes)
            chunks.progress(bytes.count)
            return bytes
        }
    }

    func computeDigest() throws -> Digest {
        var iterator = makeAsyncIterator()
        while try iterator.next() != nil {}
        return iterator.digest.finish()
    }
}
