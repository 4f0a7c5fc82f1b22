/// Which pages of a process's memory a checkpoint has: a file `pagemap-….img`.
package struct PageMap: Equatable, Sendable {
    /// Pages that follow each other, in the memory and in the file. All figures are bytes.
    package struct Stretch: Equatable, Sendable {
        package var address: Int
        package var place: Int
        package var size: Int

        package init(address: Int, place: Int, size: Int) {
            (self.address, self.place, self.size) = (address, place, size)
        }

        package func pieces(of most: Int) -> [Stretch] {
            stride(from: 0, to: size, by: most).map {
                Stretch(address: address + $0, place: place + $0, size: min(most, size - $0))
            }
        }
    }

    /// The number of its file `pages-….img`.
    package let file: UInt32
    /// In ascending order.
    package private(set) var stretches: [Stretch] = []

    package var fileName: String { "pages-\(file).img" }
    package var size: Int { stretches.last.map { $0.place + $0.size } ?? 0 }

    /// - Returns: nil if it is damaged, or if some pages are elsewhere.
    package init?(_ image: CheckpointImage, pageSize: Int) {
        guard let file = image.messages.first?.number(1) else { return nil }
        self.file = file
        for entry in image.messages.dropFirst() {
            let isInFile: UInt32 = 4
            guard let address = entry.longNumber(1), let count = entry.longNumber(5), let flags = entry.number(4),
                flags & isInFile != 0,
                address < 1 << 60, count < 1 << 32, size < 1 << 50,
                Int(address) >= stretches.last.map({ $0.address + $0.size }) ?? 0
            else { return nil }
            stretches.append(Stretch(address: Int(address), place: size, size: Int(count) * pageSize))
        }
    }

    /// Those of the functions that the kernel gives each process.
    ///
    /// - Parameter memory: of the process's file `mm-….img`.
    package func kernelCode(_ memory: ProtobufMessage) -> [Stretch] {
        let areas = (memory.messages(14) ?? []).filter { ($0.number(7) ?? 0) & 8 != 0 }
        return areas.flatMap { area in
            let (start, end) = (Int(clamping: area.longNumber(1) ?? 0), Int(clamping: area.longNumber(2) ?? 0))
            return stretches.compactMap { stretch -> Stretch? in
                let (first, last) = (max(start, stretch.address), min(end, stretch.address + stretch.size))
                return first < last
                    ? Stretch(address: first, place: stretch.place + first - stretch.address, size: last - first) : nil
            }
        }
    }

    /// Its pages in pieces, each with its place in an earlier checkpoint of the same process, if that has these
    /// addresses.
    package func pieces(since earlier: PageMap) -> [(now: Stretch, before: Int?)] {
        var (pieces, old): ([(now: Stretch, before: Int?)], ArraySlice<Stretch>) = ([], earlier.stretches[...])
        for var rest in stretches {
            while rest.size > 0 {
                old = old.drop { $0.address + $0.size <= rest.address }
                let around = old.first.flatMap { $0.address <= rest.address ? $0 : nil }
                let end = around.map { $0.address + $0.size } ?? old.first?.address ?? .max
                let size = min(rest.size, end - rest.address)
                pieces.append(
                    (
                        Stretch(address: rest.address, place: rest.place, size: size),
                        around.map { $0.place + rest.address - $0.address }
                    ))
                rest = Stretch(address: rest.address + size, place: rest.place + size, size: rest.size - size)
            }
        }
        return pieces
    }
}

/// How a file of pages differs from an earlier one. migrator reads it as its `PageDelta`.
package struct PageChanges: Equatable, Sendable {
    /// Bytes. The pages of a kernel with larger ones are several of these.
    package static let unit = 4_096
    /// Of the file that takes the place of `pages-….img`.
    package static let suffix = ".delta"

    private struct Run: Equatable {
        var source: Int?
        var count: Int
    }

    private var runs: [Run] = []
    /// What must be read from the memory. It follows the ``header``.
    package private(set) var changed: [PageMap.Stretch] = []

    /// - Parameter isSame: for each unit of the earlier file, whether the memory still has it at its address.
    package init(from earlier: PageMap, to map: PageMap, isSame: [Bool]) {
        for (piece, before) in map.pieces(since: earlier) {
            for offset in stride(from: 0, to: piece.size, by: Self.unit) {
                let source = before.map { ($0 + offset) / Self.unit }.flatMap { isSame[$0] ? $0 : nil }
                if let last = runs.last, last.source.map({ $0 + last.count }) == source {
                    runs[runs.count - 1].count += 1
                } else {
                    runs.append(Run(source: source, count: 1))
                }
                if source == nil { read(piece.address + offset, to: piece.place + offset) }
            }
        }
    }

    private mutating func read(_ address: Int, to place: Int) {
        if let last = changed.last, last.address + last.size == address {
            changed[changed.count - 1].size += Self.unit
        } else {
            changed.append(PageMap.Stretch(address: address, place: place, size: Self.unit))
        }
    }

    package var header: [UInt8] {
        var list = UInt32(runs.count).networkBytes
        for run in runs {
            list.append(run.source == nil ? 0 : 1)
            for number in [run.source, run.count] { list += number.map { UInt32($0).networkBytes } ?? [] }
        }
        return UInt64(list.count).networkBytes + list
    }
}

/// The runtime's answer on ``RequestFile/pages``: a table of contents, the files, and the ``confirmation``.
package enum PageStream {
    package struct File: Equatable, Sendable {
        package let name: String
        /// Bytes in the stream, and of all its pages.
        package let size: Int
        package let wholeSize: Int
    }

    /// Of the folder beside a checkpoint that lacks its pages.
    package static let hashesSuffix = ".hashes"
    /// Bytes of the number in front of the table.
    package static let lengthSize = 4
    /// Says that the checkpoint was still valid after its last page was read.
    package static let confirmation: UInt8 = 1

    package static func contents(_ files: [File]) -> [UInt8] {
        let table = files.map { "\($0.name) \($0.size) \($0.wholeSize)\n" }.joined().rawBytes
        return UInt32(table.count).networkBytes + table
    }

    /// Nil if the table is damaged.
    package static func files(in table: [UInt8]) -> [File]? {
        var files: [File] = []
        for words in String(rawBytes: table).lines.map(\.words) {
            guard words.count == 3, let size = Int(words[1]), let wholeSize = Int(words[2]) else { return nil }
            files.append(File(name: words[0], size: size, wholeSize: wholeSize))
        }
        return files
    }
}

extension PageStream.File {
    /// - Parameter changes: nil for all pages.
    package init(_ map: PageMap, _ changes: PageChanges?) {
        name = map.fileName + (changes == nil ? "" : PageChanges.suffix)
        size = changes.map { $0.changed.reduce($0.header.count) { $0 + $1.size } } ?? map.size
        wholeSize = map.size
    }
}

/// Leaves most memory of a large process out of CRIU's restore. CRIU fills it on one processor, and the runtime on all.
package struct LateMemory: Equatable, Sendable {
    /// Bytes of a stretch, and of all in a process, below which that gains nothing.
    private static let (smallestStretch, smallest) = (64 << 10, 4 << 20)

    /// The map for CRIU, and where its pages are in the whole file.
    package private(set) var map: CheckpointImage
    package private(set) var early: [PageMap.Stretch] = []
    package private(set) var late: [PageMap.Stretch] = []

    /// - Parameters:
    ///   - memory: of the process's file `mm-….img`.
    ///   - threads: of all files `core-….img`.
    /// - Returns: nil if too little can be left out.
    package init?(map image: CheckpointImage, memory: ProtobufMessage, threads: [ProtobufMessage], pageSize: Int) {
        guard let whole = PageMap(image, pageSize: pageSize) else { return nil }
        // Only ordinary memory of its own, which CRIU doesn't look into. It does write into a thread's area for
        // restartable sequences.
        let (ordinary, heap, readAndWrite, growsDown): (UInt32, UInt32, UInt32, UInt32) = (0x201, 0x20, 3, 0x100)
        var areas = (memory.messages(14) ?? []).compactMap { area -> Range<UInt64>? in
            guard let start = area.longNumber(1), let end = area.longNumber(2), start < end,
                area.number(5) == readAndWrite,
                (area.number(6) ?? growsDown) & growsDown == 0, (area.number(7) ?? 0) & ~heap == ordinary
            else { return nil }
            return start..<end
        }[...]
        let written = threads.compactMap { $0.messages(5)?.first?.messages(15)?.first?.longNumber(1) }
        map = CheckpointImage(magic: image.magic, messages: Array(image.messages.prefix(1)))
        for (stretch, entry) in zip(whole.stretches, image.messages.dropFirst()) {
            let range = UInt64(stretch.address)..<UInt64(stretch.address + stretch.size)
            areas = areas.drop { $0.upperBound <= range.lowerBound }
            if stretch.size >= Self.smallestStretch, areas.first?.clamped(to: range) == range,
                !written.contains(where: range.contains)
            {
                late.append(stretch)
            } else {
                early.append(stretch)
                map.messages.append(entry)
            }
        }
        // The early ones have to be copied.
        let size = late.reduce(0) { $0 + $1.size }
        guard size >= Self.smallest, size > whole.size / 4 * 3 else { return nil }
    }

    /// Whether other processes run the same program. They may share pages since a fork, and only CRIU lets them go on
    /// doing so.
    package static func hasRelatives(_ memory: ProtobufMessage, among all: [ProtobufMessage]) -> Bool {
        all.count { $0.longNumber(12) == memory.longNumber(12) } > 1
    }
}
