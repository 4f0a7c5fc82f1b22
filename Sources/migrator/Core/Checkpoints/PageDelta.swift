import Contracts

/// How a file of memory pages differs from an earlier one.
///
/// An app changes few of its pages within seconds. So most of a checkpoint can be copied while the app runs, and only
/// the difference when it has stopped.
public struct PageDelta: ByteCodable, Hashable {
    /// Bytes. The pages of a kernel with larger ones are several of these.
    public static let pageSize = 4_096

    /// Pages that follow each other.
    public struct Run: FieldCodable, Hashable {
        /// The place of the first one in the earlier file; nil if the pages are new.
        public var source: UInt32?
        public var count: UInt32

        public static let fields = ByteFields(Self.init, .optional(\.source), .value(\.count))
    }

    public private(set) var runs: [Run] = []

    public init() {}

    /// Compares the pages of a file at these places with an earlier file. Pages are also found if they had another
    /// place.
    public init(since old: PageIndex, _ new: UnsafeRawBufferPointer, places: Range<Int>) {
        var expected = places.lowerBound
        for place in places {
            let page = UnsafeRawBufferPointer(rebasing: new[place * Self.pageSize..<(place + 1) * Self.pageSize])
            let found = old.hasPage(page, at: expected) ? expected : old.find(page)
            append(Run(source: found.map(UInt32.init), count: 1))
            expected = (found ?? expected) + 1
        }
    }

    /// Adds the difference of the pages that follow in the file.
    public mutating func append(_ next: PageDelta) { next.runs.forEach { append($0) } }

    private mutating func append(_ run: Run) {
        if let last = runs.last, last.source.map({ $0 + last.count }) == run.source {
            runs[runs.count - 1].count += run.count
        } else {
            runs.append(run)
        }
    }

    public var pages: Int { runs.reduce(0) { $0 + Int($1.count) } }
    public var newPages: Int { runs.reduce(0) { $0 + ($1.source == nil ? Int($1.count) : 0) } }

    /// Whether all old pages keep their place, so that the earlier file can be changed in place. Only for a valid
    /// difference.
    public var keepsPlaces: Bool {
        var place: UInt32 = 0
        return runs.allSatisfy { run in
            defer { place += run.count }
            return run.source == nil || run.source == place
        }
    }

    /// Pages that get another place in their file.
    public struct Shift: Hashable, Sendable {
        public var from: Int
        public var to: Int
        public var count: Int
    }

    /// Those that bring all old pages to their new places, in an order in which none is overwritten before its turn.
    /// Nil unless the pages keep their order. Only for a valid difference.
    public var shifts: [Shift]? {
        var (all, place, end) = ([Shift](), 0, 0)
        for run in runs {
            defer { place += Int(run.count) }
            guard let source = run.source.map(Int.init) else { continue }
            guard source >= end else { return nil }
            end = source + Int(run.count)
            all.append(Shift(from: source, to: place, count: Int(run.count)))
        }
        return all.filter { $0.to < $0.from } + all.filter { $0.to > $0.from }.reversed()
    }

    /// Whether it fits to an earlier file of `pages` pages.
    public func isValid(for pages: Int) -> Bool {
        self.pages <= UInt32.max
            && runs.allSatisfy { run in run.source.map { Int($0) + Int(run.count) <= pages } ?? true }
    }

    public func encode(to writer: inout ByteWriter) { writer.list(runs) }

    public init(from reader: inout ByteReader) throws { runs = try reader.list("the runs", limit: 1 << 24) }
}

/// Finds the pages of a file by their content.
public struct PageIndex: @unchecked Sendable {
    private static let wordsInPage = PageDelta.pageSize / 8
    private static let wordsInCacheLine = 8

    /// It must not change or vanish as long as the index is used.
    private let pages: UnsafeRawBufferPointer
    /// A hash table with open addressing. Each entry is a page's place plus 1; 0 is empty.
    private var table: [UInt32]

    public init(_ pages: UnsafeRawBufferPointer) {
        self.pages = pages
        let count = pages.count / PageDelta.pageSize
        table = Array(repeating: 0, count: max(16, (count * 2).nextPowerOfTwo))
        for place in 0..<count {
            let page = page(at: place)
            var slot = slot(of: page)
            // Of equal pages, such as empty ones, the first is enough.
            while table[slot] != 0, !hasPage(page, at: Int(table[slot]) - 1) { slot = (slot + 1) & (table.count - 1) }
            if table[slot] == 0 { table[slot] = UInt32(place + 1) }
        }
    }

    private func page(at place: Int) -> UnsafeRawBufferPointer {
        UnsafeRawBufferPointer(rebasing: pages[place * PageDelta.pageSize..<(place + 1) * PageDelta.pageSize])
    }

    func hasPage(_ page: UnsafeRawBufferPointer, at place: Int) -> Bool {
        (place + 1) * PageDelta.pageSize <= pages.count && Self.isEqual(page, self.page(at: place))
    }

    func find(_ page: UnsafeRawBufferPointer) -> Int? {
        var slot = slot(of: page)
        while table[slot] != 0 {
            let place = Int(table[slot]) - 1
            if hasPage(page, at: place) { return place }
            slot = (slot + 1) & (table.count - 1)
        }
        return nil
    }

    private func slot(of page: UnsafeRawBufferPointer) -> Int {
        Int(truncatingIfNeeded: Self.hash(page)) & (table.count - 1)
    }

    // `isEqual` and `hash` read all of an app's memory. With `for` loops, a debug build takes many times as long.

    private static func isEqual(_ first: UnsafeRawBufferPointer, _ second: UnsafeRawBufferPointer) -> Bool {
        guard let a = first.words, let b = second.words else { return false }
        var word = 0
        while word < wordsInPage {
            var difference: UInt64 = 0
            var step = 0
            while step < wordsInCacheLine {
                difference |= a[word &+ step] ^ b[word &+ step]
                step &+= 1
            }
            if difference != 0 { return false }
            word &+= wordsInCacheLine
        }
        return true
    }

    /// Not for use against attackers: equal hashes only cost a comparison.
    private static func hash(_ page: UnsafeRawBufferPointer) -> UInt64 {
        guard let words = page.words else { return 0 }
        var lanes: (UInt64, UInt64, UInt64, UInt64) = (1, 2, 3, 4)
        let prime: UInt64 = 0x9E37_79B9_7F4A_7C15
        var word = 0
        while word < wordsInPage {
            lanes.0 = (lanes.0 ^ words[word]) &* prime
            lanes.1 = (lanes.1 ^ words[word &+ 1]) &* prime
            lanes.2 = (lanes.2 ^ words[word &+ 2]) &* prime
            lanes.3 = (lanes.3 ^ words[word &+ 3]) &* prime
            word &+= 4
        }
        let sum = (lanes.0 ^ (lanes.1 << 13 | lanes.1 >> 51)) &+ (lanes.2 ^ (lanes.3 << 29 | lanes.3 >> 35))
        return (sum ^ sum >> 32) &* prime >> 16
    }
}

extension UnsafeRawBufferPointer {
    fileprivate var words: UnsafePointer<UInt64>? { baseAddress?.assumingMemoryBound(to: UInt64.self) }
}

extension Int {
    fileprivate var nextPowerOfTwo: Int { 1 << (Int.bitWidth - Swift.max(0, self - 1).leadingZeroBitCount) }
}
