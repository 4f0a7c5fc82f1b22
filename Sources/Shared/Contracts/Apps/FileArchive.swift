/// Writes files into an archive that Docker unpacks (POSIX.1-2017 pax, "ustar Interchange Format").
public struct FileArchive {
    private static let block = 512
    private var entries: [UInt8] = []

    public var isEmpty: Bool { entries.isEmpty }
    /// The complete archive. It ends with two empty blocks.
    public var bytes: [UInt8] { entries + [UInt8](repeating: 0, count: 2 * Self.block) }

    public init() {}

    /// - Parameter time: of its last change, as seconds since 1970 with a decimal fraction. Archives that are hashed
    ///   have none, and ``files(of:)`` reads only those.
    public mutating func add(_ file: AppFile, time: String? = nil) {
        if let time {
            // A record begins with its own length, which has two digits.
            let record = " mtime=\(time)\n"
            let content = Array("\(record.utf8.count + 2)\(record)".utf8)
            add(Array("PaxHeader".utf8), type: "x", AppFile(path: "", content: content))
        }
        let path = Array(file.path.utf8.drop { $0 == 0x2F }) + (file.isFolder ? [0x2F] : [])
        // GNU's entry for a long name comes before the entry itself.
        if path.count > 100 { add(Array("././@LongLink".utf8), type: "L", AppFile(path: "", content: path + [0])) }
        add(Array(path.prefix(100)), type: file.isFolder ? "5" : "0", file)
    }

    private mutating func add(_ name: [UInt8], type: Character, _ file: AppFile) {
        let content = file.content.bytes
        entries += Self.header(name, type: type, file, size: content.count) + content
        entries += Self.padding(after: content.count)
    }

    /// For a file with a short, relative path, whose content the caller writes.
    public static func header(of file: AppFile, size: Int) -> [UInt8] {
        header(Array(file.path.utf8), type: "0", file, size: size)
    }

    public static func padding(after size: Int) -> [UInt8] {
        Array(repeating: 0, count: (block - size % block) % block)
    }

    private static func header(_ name: [UInt8], type: Character, _ file: AppFile, size: Int) -> [UInt8] {
        var header = [UInt8](repeating: 0, count: Self.block)
        func write(_ bytes: some Collection<UInt8>, at offset: Int) {
            header.replaceSubrange(offset..<offset + bytes.count, with: bytes)
        }
        func write(octal number: Int, at offset: Int, digits: Int) {
            let text = String(number, radix: 8)
            write(Array((String(repeating: "0", count: max(0, digits - text.count)) + text).utf8), at: offset)
        }
        write(name, at: 0)
        write(octal: Int(file.mode), at: 100, digits: 7)
        write(octal: Int(file.owner & 0x1F_FFFF), at: 108, digits: 7)
        write(octal: Int(file.group & 0x1F_FFFF), at: 116, digits: 7)
        // From 8 GiB on, a size is a binary number.
        if size < 1 << 33 {
            write(octal: size, at: 124, digits: 11)
        } else {
            write([0x80] + (0..<11).reversed().map { UInt8(truncatingIfNeeded: size >> (8 * $0)) }, at: 124)
        }
        write(octal: 0, at: 136, digits: 11)
        write(Array(type.utf8), at: 156)
        write(Array("ustar\u{0}00".utf8), at: 257)
        // The checksum counts its own field as spaces.
        write([UInt8](repeating: 0x20, count: 8), at: 148)
        write(octal: header.reduce(0) { $0 + Int($1) }, at: 148, digits: 6)
        write([0, 0x20], at: 154)
        return header
    }

    /// The files of an archive that this type has written; nil if it is damaged.
    public static func files(of archive: [UInt8]) -> [AppFile]? {
        var files: [AppFile] = []
        var longName: ArraySlice<UInt8>?
        var start = 0
        func octal<Number: FixedWidthInteger>(at offset: Int, digits: Int) -> Number? {
            Number(String(decoding: archive[(start + offset)...].prefix(digits), as: UTF8.self), radix: 8)
        }
        while start + block <= archive.count {
            guard archive[start] != 0 else { return files }
            guard let mode: UInt16 = octal(at: 100, digits: 7), let owner: UInt32 = octal(at: 108, digits: 7),
                let group: UInt32 = octal(at: 116, digits: 7), let size: UInt32 = octal(at: 124, digits: 11)
            else { return nil }
            let type = archive[start + 156]
            let content = archive[(start + block)...].prefix(Int(size))
            let name = (longName ?? archive[start...].prefix(100)).prefix { $0 != 0 }
            start += block + (Int(size) + block - 1) / block * block
            longName = type == UInt8(ascii: "L") ? content : nil
            guard longName == nil else { continue }
            let isFolder = type == UInt8(ascii: "5")
            let path = "/" + String(decoding: name.dropLast(isFolder ? 1 : 0), as: UTF8.self)
            files.append(
                AppFile(path: path, content: Array(content), isFolder: isFolder, mode: mode, owner: owner, group: group)
            )
        }
        return nil
    }

    /// The content of the first file in an archive; nil if there is none.
    public static func firstFile(of archive: [UInt8]) -> [UInt8]? {
        var start = 0
        while start + block <= archive.count {
            let digits = archive[start + 124..<start + 135].filter { (0x30...0x37).contains($0) }
            guard let size = Int(String(decoding: digits, as: UTF8.self), radix: 8) else { return nil }
            let content = start + block
            // Other entries tell more about the next one.
            if [0, 0x30].contains(archive[start + 156]) {
                return content + size <= archive.count ? Array(archive[content..<content + size]) : nil
            }
            start = content + (size + block - 1) / block * block
        }
        return nil
    }
}
