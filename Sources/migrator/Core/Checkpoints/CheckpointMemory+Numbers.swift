import OCICore

/// The numbers of a checkpoint's files `pages-….img`.
extension CheckpointMemory {
    /// A number that stays the same from one checkpoint to the next, and is above those that CRIU gives.
    ///
    /// - Parameter name: `pagemap-PROCESS.img` or `pagemap-shmem-INODE.img`.
    public static func ownersNumber(map name: String) -> UInt32? {
        let words = name.split { $0 == "-" || $0 == "." }
        guard words.count >= 3, let owner = UInt64(words[words.count - 2]) else { return nil }
        return (words[1] == "shmem" ? 1 << 29 : 1 << 28) + UInt32(owner % (1 << 28))
    }

    /// - Parameter map: a file `pagemap-….img`. Its first message has only the number of its file of pages.
    /// - Returns: the map with the new number, and the old number; nil if the map is of another kind.
    public static func renumber(map: [UInt8], to number: UInt32) -> (map: [UInt8], old: UInt32)? {
        func message(_ number: UInt32) -> [UInt8] {
            var (bytes, rest): ([UInt8], UInt32) = ([8], number)
            while rest >= 0x80 {
                bytes.append(UInt8(rest & 0x7F) | 0x80)
                rest >>= 7
            }
            return [UInt8(bytes.count + 1), 0, 0, 0] + bytes + [UInt8(rest)]
        }
        guard map.count > 12, let old = ProtobufMessage(map[12...].prefix(Int(map[8])))?.number(1),
            map[8...].starts(with: message(old))
        else { return nil }
        return (map[..<8] + message(number) + map[(8 + message(old).count)...], old)
    }
}
