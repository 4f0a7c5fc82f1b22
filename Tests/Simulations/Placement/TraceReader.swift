/// The first mistake in a trace.
package struct TraceError: Error, Equatable, CustomStringConvertible {
    /// From 1.
    package var line: Int
    package var problem: String

    package var description: String { "line \(line): \(problem)" }
}

/// Reads a trace as it comes: a header, then a line for each app, sorted by block. Lines end with LF or CRLF, the last one's
/// end may be missing.
package struct TraceReader {
    static let header = "block,demand_ppm,duration_blocks"
    /// Bytes: no right line is this long, and a file without line ends must not fill the memory.
    private static let lineLimit = 200
    /// Apps in a trace at most.
    package static let appLimit = 100_000_000

    private var workload = Workload()
    private var line: [UInt8] = []
    private var number = 0
    private var blank: Int?

    package init() {}

    /// - Throws: ``TraceError`` with the first line that is wrong; the reader is then of no more use.
    package mutating func append(_ bytes: some Sequence<UInt8>) throws(TraceError) {
        for byte in bytes {
            if byte == 0x0A {
                try endLine()
            } else {
                line.append(byte)
                if line.count > Self.lineLimit {
                    throw TraceError(line: number + 1, problem: "it is longer than \(Self.lineLimit) bytes")
                }
            }
        }
    }

    /// - Throws: ``TraceError``, also for an empty trace.
    package mutating func finish() throws(TraceError) -> Workload {
        if !line.isEmpty { try endLine() }
        if number == 0 { throw TraceError(line: 1, problem: "the trace is empty; it begins with \(Self.header)") }
        return workload
    }

    private mutating func endLine() throws(TraceError) {
        defer { line.removeAll(keepingCapacity: true) }
        number += 1
        var text = line[...]
        if text.last == 0x0D { text = text.dropLast() }
        if number == 1 { return try Self.check(header: text) }
        if text.isEmpty {
            blank = blank ?? number
            return
        }
        if let blank { throw TraceError(line: blank, problem: "it is empty, and more lines follow") }
        let arrival = try Self.arrival(text, number)
        if let last = workload.arrivals.last, last.block > arrival.block {
            throw TraceError(
                line: number, problem: "block \(arrival.block) comes after block \(last.block): sort the trace by block"
            )
        }
        guard workload.arrivals.count < Self.appLimit else {
            throw TraceError(line: number, problem: "it is one app too many: at most \(Self.appLimit) are simulated")
        }
        workload.arrivals.append(arrival)
    }

    private static func check(header found: ArraySlice<UInt8>) throws(TraceError) {
        let mark: [UInt8] = [0xEF, 0xBB, 0xBF]
        let text = found.starts(with: mark) ? found.dropFirst(3) : found
        guard text.elementsEqual(header.utf8) else {
            throw TraceError(line: 1, problem: "the header is \(quoted(text)), not \(header)")
        }
    }

    private static func arrival(_ text: ArraySlice<UInt8>, _ number: Int) throws(TraceError) -> Workload.Arrival {
        let fields = text.split(separator: 0x2C, omittingEmptySubsequences: false)
        guard fields.count == 3 else {
            throw TraceError(line: number, problem: "it has \(fields.count) fields, not the three of \(header)")
        }
        func figure(_ field: Int, _ name: String, _ range: ClosedRange<UInt32>) throws(TraceError) -> UInt32 {
            var value: UInt64 = 0
            for byte in fields[field] {
                guard (0x30...0x39).contains(byte), value < 1 << 40 else {
                    value = .max
                    break
                }
                value = value * 10 + UInt64(byte - 0x30)
            }
            guard !fields[field].isEmpty, let figure = UInt32(exactly: value), range.contains(figure) else {
                throw TraceError(
                    line: number,
                    problem:
                        "\(name) is \(quoted(fields[field])), not a whole number from \(range.lowerBound) to \(range.upperBound)"
                )
            }
            return figure
        }
        return Workload.Arrival(
            block: try figure(0, "block", 1...1_000_000_000), demand: try figure(1, "demand_ppm", 1...1_000_000),
            duration: try figure(2, "duration_blocks", 1...1_000_000_000))
    }

    private static func quoted(_ bytes: ArraySlice<UInt8>) -> String {
        "\"" + String(decoding: bytes.prefix(60).map { (0x20..<0x7F).contains($0) ? $0 : 0x3F }, as: UTF8.self) + "\""
    }
}
