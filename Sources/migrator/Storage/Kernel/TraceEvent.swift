import Glibc

/// One of the kernel's trace events, with the places of the fields that tell what has changed.
///
/// Each comes after its change, or while the system call holds the inode's lock. Events that come earlier, such as
/// `ext4_punch_hole`, are of no use: the range could be read before it changes.
struct TraceEvent: Sendable {
    /// What the fields `start` and `length` stand for. ``TraceDecoder`` has the details.
    enum Meaning {
        case dirtyFolio, bytes, blocks, tail, wholeFile, attributes
        case directCompletion, directWriteWithoutCompletion
        case ext4Eviction, ext4Unmap, ext4Allocation
        case btrfsLock, btrfsUnlock, btrfsTransaction, btrfsTruncation
    }

    /// An integer in a record. Without a size, it reads as 0.
    struct Field: Equatable {
        var offset = 0
        var size = 0

        func value(in record: UnsafeRawPointer) -> UInt64 {
            if size == 8 { return record.loadUnaligned(fromByteOffset: offset, as: UInt64.self) }
            return size == 4 ? UInt64(record.loadUnaligned(fromByteOffset: offset, as: UInt32.self)) : 0
        }
    }

    /// An event and its fields by name. A bar separates the names that a field has in different versions of Linux.
    struct Rule {
        let name: String
        let meaning: Meaning
        var filter: String
        var inode: String? = "ino"
        var start: String?
        var length: String?
        var subvolume: String?
        var bits: String?
    }

    let name: String
    let id: UInt16
    let meaning: Meaning
    let thread, inode, start, length, subvolume, bits: Field
    private let rule: Rule

    /// - Parameter format: the text of the event's file `format` in tracefs.
    init(_ rule: Rule, format: String) throws {
        var id: UInt16?
        var fields: [Substring: Field] = [:]
        for line in format.split(separator: "\n") where !line.hasPrefix("print fmt") {
            if line.hasPrefix("ID: ") { id = UInt16(line.dropFirst(4)) }
            // For example "field:unsigned long index; offset:48; size:8; signed:0;".
            let values = line.split(separator: ";").compactMap { $0.split { $0 == " " || $0 == ":" }.last }
            guard values.count >= 3, let offset = Int(values[1]), let size = Int(values[2]) else { continue }
            if size == 4 || size == 8 { fields[values[0]] = Field(offset: offset, size: size) }
        }
        func field(_ names: String?) throws -> Field {
            guard let names else { return Field() }
            guard let field = names.split(separator: "|").compactMap({ fields[$0] }).first else {
                throw EventsUnavailable("the trace event \(rule.name) has no number \(names)")
            }
            return field
        }
        guard let id else { throw EventsUnavailable("the trace event \(rule.name) has no ID") }
        self.id = id
        self.rule = rule
        name = rule.name
        meaning = rule.meaning
        thread = try field("common_pid")
        inode = try field(rule.inode)
        start = try field(rule.start)
        length = try field(rule.length)
        subvolume = try field(rule.subvolume)
        bits = try field(rule.bits)
    }

    /// The expression by which the kernel chooses records.
    func filter(for cover: InodeCover?) -> String {
        guard let cover, let inode = rule.inode else { return rule.filter }
        let terms = cover.spans.map { "(\(inode) >= \($0.lowerBound) && \(inode) <= \($0.upperBound))" }
        return "\(rule.filter) && (\(terms.joined(separator: " || ")))"
    }
}

extension TraceEvent {
    /// In a container, only the device's own `/sys` has tracefs.
    private static let folders = ["/sys/kernel/tracing/events", "/host/root/sys/kernel/tracing/events"]

    /// The events that together tell each change of a file's content.
    static func all(for system: FileSystem) throws -> [TraceEvent] {
        guard let folder = folders.first(where: { access($0, R_OK) == 0 }) else {
            throw EventsUnavailable("tracefs can't be read: mount it at /sys/kernel/tracing")
        }
        func exists(_ name: String) -> Bool { access("\(folder)/\(name)", F_OK) == 0 }
        let device = "dev == \(system.device)"
        let disk = "name == \"\(system.backingDevice)\""
        var rules = [Rule(name: "writeback/writeback_dirty_folio", meaning: .dirtyFolio, filter: disk, start: "index")]
        rules += directRules(device, exists)
        switch system.kind {
        case .ext4: rules += ext4Rules(device)
        case .xfs: rules += xfsRules(device, exists)
        case .btrfs: rules += btrfsRules()
        }
        return try rules.map { try TraceEvent($0, format: KernelFile.text("\(folder)/\($0.name)/format")) }
    }

    private static func directRules(_ device: String, _ exists: (String) -> Bool) -> [Rule] {
        // Since Linux 6.4.
        let completion = "iomap/iomap_dio_complete"
        guard exists(completion) else {
            let iomapWrite = 1 << 0
            let iomapDirect = 1 << 4
            let filter = "\(device) && flags & \(iomapWrite) && flags & \(iomapDirect)"
            return [Rule(name: "iomap/iomap_iter", meaning: .directWriteWithoutCompletion, filter: filter)]
        }
        return [
            Rule(name: "iomap/iomap_dio_rw_begin", meaning: .bytes, filter: device, start: "pos", length: "count"),
            Rule(name: completion, meaning: .directCompletion, filter: device, start: "pos", length: "ret"),
        ]
    }

    private static func ext4Rules(_ device: String) -> [Rule] {
        func rule(_ name: String, _ meaning: Meaning, _ start: String? = nil, _ length: String? = nil) -> Rule {
            Rule(name: "ext4/ext4_\(name)", meaning: meaning, filter: device, start: start, length: length)
        }
        return [
            // Truncation, holes, collapsed and inserted ranges, and exchanged extents.
            rule("es_remove_extent", .ext4Unmap, "lblk", "len"),
            rule("evict_inode", .ext4Eviction),
            // Zeroed ranges. Older kernels have the first event before the lock, but end with the second one.
            rule("zero_range", .bytes, "offset", "len"),
            rule("fallocate_exit", .ext4Allocation, "pos", "blocks"),
            // After `chattr +j`.
            rule("journalled_write_end", .bytes, "pos", "len"),
        ]
    }

    private static func xfsRules(_ device: String, _ exists: (String) -> Bool) -> [Rule] {
        func rule(_ name: String, _ meaning: Meaning, _ start: String? = nil, _ length: String? = nil) -> Rule {
            Rule(name: "xfs/xfs_\(name)", meaning: meaning, filter: device, start: start, length: length)
        }
        // Holes and zeroed ranges. With flags it is about attributes, or about what other events tell.
        var unmap = rule("bunmap", .blocks, "fileoff|bno", "len")
        unmap.filter += " && flags == 0"
        var clone = rule("reflink_remap_range", .bytes, "dest_offset", "len")
        clone.inode = "dest_ino"
        // Each of these exists if its system call does.
        let exchanges = [rule("swap_extent_before", .wholeFile), rule("exchrange_before", .wholeFile)]
        return exchanges.filter { exists($0.name) } + [
            unmap, clone, rule("itruncate_extents_start", .tail, "new_size"), rule("alloc_file_space", .attributes),
            rule("collapse_file_space", .wholeFile), rule("insert_file_space", .wholeFile),
        ]
    }

    /// A filter can't test the UUID in these events. A record of another Btrfs costs only a read.
    private static func btrfsRules() -> [Rule] {
        // Lower numbers are the file system's own.
        let files = "ino >= 256"
        func bits(_ verb: String, _ meaning: Meaning) -> Rule {
            Rule(
                name: "btrfs/btrfs_\(verb)_extent_bit", meaning: meaning, filter: files, start: "start", length: "len",
                subvolume: "rootid", bits: "\(verb)_bits")
        }
        func truncation(_ extent: String) -> Rule {
            let name = "btrfs/btrfs_truncate_show_fi_\(extent)"
            return Rule(name: name, meaning: .btrfsTruncation, filter: files, start: "isize", subvolume: "root_obj")
        }
        let begins = "type == \"transaction\" && reserve == 1"
        return [
            bits("set", .btrfsLock), bits("clear", .btrfsUnlock), truncation("regular"), truncation("inline"),
            Rule(name: "btrfs/btrfs_space_reservation", meaning: .btrfsTransaction, filter: begins, inode: nil),
        ]
    }
}

/// A few spans of numbers that include certain inodes, and as few others as possible.
struct InodeCover: Sendable {
    /// A filter's text must fit into a page, and the kernel tries the spans one by one.
    static let spanLimit = 32

    private(set) var spans: [ClosedRange<UInt64>] = []

    init(_ inodes: [UInt64] = []) {
        let sorted = inodes.sorted()
        guard !sorted.isEmpty else { return }
        func gap(before index: Int) -> UInt64 { sorted[index] - sorted[index - 1] }
        let starts: [Int] = sorted.indices.dropFirst().filter { gap(before: $0) > 1 }
        let widest = starts.sorted { gap(before: $0) > gap(before: $1) }.prefix(Self.spanLimit - 1)
        var start = 0
        for end in widest.sorted() + [sorted.count] {
            spans.append(sorted[start]...sorted[end - 1])
            start = end
        }
    }

    func contains(_ inode: UInt64) -> Bool { spans.contains { $0.contains(inode) } }
}
