import CFileSystem
import Glibc
import Runtime

/// Records trace events on all CPUs through `perf_event_open`. Unlike an instance in tracefs, that ends with the
/// process, however it ends. Closing takes the kernel up to a second.
///
/// One thread at a time may use it.
final class Trace: @unchecked Sendable {
    private static let onlineCPUs = "/sys/devices/system/cpu/online"

    private let events: [TraceEvent]
    private let cpus: String
    private let rings: [TraceRing]
    private var decoder: TraceDecoder

    /// - Parameter cover: the inodes to record; nil for all.
    init(_ events: [TraceEvent], of system: FileSystem, cover: InodeCover? = nil) throws {
        self.events = events
        cpus = try KernelFile.text(Self.onlineCPUs)
        // For example "0-3,6".
        let numbers = cpus.split(separator: ",").flatMap { span -> ClosedRange<Int32> in
            let ends = span.split { !$0.isNumber }.compactMap { Int32($0) }
            return (ends.min() ?? 0)...(ends.max() ?? 0)
        }
        try Self.makeRoom(forDescriptors: numbers.count * events.count)
        let size = numbers.count <= 8 ? 512 << 10 : 128 << 10
        rings = try numbers.map { try TraceRing(events, cover: cover, cpu: $0, size: size) }
        decoder = TraceDecoder(
            pageSize: FileSystem.pageSize, blockSize: system.blockSize, folioLimit: system.folioLimit)
    }

    /// With many CPUs, traces could use up the descriptors that the rest of the process needs.
    private static func makeRoom(forDescriptors count: Int) throws {
        let resource = __rlimit_resource_t(RLIMIT_NOFILE.rawValue)
        let needed = rlim_t(count * 32)
        var limit = rlimit()
        guard getrlimit(resource, &limit) == 0, limit.rlim_cur < needed else { return }
        limit.rlim_cur = needed
        guard setrlimit(resource, &limit) == 0 else { throw EventsUnavailable("ulimit -n is below \(needed)") }
    }

    /// Each becomes readable when its CPU has some hundred new records.
    var descriptors: [Int32] { rings.map(\.owner.descriptor) }

    /// All changes up to this call.
    func drain() -> (changes: [ContentChange], isComplete: Bool) {
        var now = timespec()
        clock_gettime(CLOCK_MONOTONIC, &now)
        let end = UInt64(now.tv_sec) * 1_000_000_000 + UInt64(now.tv_nsec)
        var isComplete = true
        for ring in rings where !ring.drain(until: end, receive) { isComplete = false }
        return (decoder.finish(isComplete: isComplete), isComplete)
    }

    private func receive(_ record: UnsafeRawPointer, at time: UInt64) -> Bool {
        let id = record.loadUnaligned(as: UInt16.self)
        guard let event = events.first(where: { $0.id == id }) else { return false }
        let subvolume = event.subvolume.size == 0 ? nil : event.subvolume.value(in: record)
        decoder.receive(
            TraceDecoder.Record(
                meaning: event.meaning, time: time, thread: event.thread.value(in: record),
                file: InodeHandle(inode: event.inode.value(in: record), subvolume: subvolume),
                start: event.start.value(in: record), length: event.length.value(in: record),
                bits: event.bits.value(in: record)))
        return true
    }

    /// Whether all CPUs still record. One that was offline, as in a suspend, stops without a word.
    ///
    /// This interrupts each CPU. A page is reported and tagged as dirty with interrupts off, so a later writeback finds
    /// all pages that were drained before.
    func isRunning() -> Bool {
        (try? KernelFile.text(Self.onlineCPUs)) == cpus && rings.allSatisfy { $0.isRunning() }
    }
}

/// The ring buffer of one CPU.
private final class TraceRing {
    private static let wakeupBytes: UInt32 = 16 << 10
    /// More bytes than a sample has.
    private static let sampleLimit = 512
    /// A sample has a header, the time, the record's length and the record.
    private static let timeOffset = 8
    private static let recordOffset = 20

    let owner: OpenFile
    private let files: [OpenFile]
    /// A page with head and tail, and then `size` bytes of samples.
    private let mapping: UnsafeMutableRawPointer
    private let size: Int
    private var tail = 0
    /// The kernel tells of a loss only with the next sample, which may come much later.
    private var hasReportedLoss = false

    init(_ events: [TraceEvent], cover: InodeCover?, cpu: Int32, size: Int) throws {
        let files = try events.map {
            try OpenFile(trace_open(UInt64($0.id), cpu, CLOCK_MONOTONIC, Self.wakeupBytes), "the event \($0.name)")
        }
        let length = Int(FileSystem.pageSize) + size
        guard let mapping = mmap(nil, length, PROT_READ | PROT_WRITE, MAP_SHARED, files[0].descriptor, 0),
            mapping != MAP_FAILED
        else { throw FileError("map", "a buffer for trace events") }
        owner = files[0]
        self.files = files
        self.mapping = mapping
        self.size = size
        for (event, file) in zip(events, files) {
            try file.check("start", trace_start(file.descriptor, event.filter(for: cover), owner.descriptor))
        }
    }

    deinit { munmap(mapping, Int(FileSystem.pageSize) + size) }

    /// - Parameter end: monotonic nanoseconds. Later records stay in the ring.
    /// - Returns: false if records were lost, or `receive` has rejected one.
    func drain(until end: UInt64, _ receive: (UnsafeRawPointer, UInt64) -> Bool) -> Bool {
        let samples = mapping + Int(FileSystem.pageSize)
        let joined = UnsafeMutableRawPointer.allocate(byteCount: Self.sampleLimit, alignment: 8)
        defer { joined.deallocate() }
        let head = trace_head(mapping)
        let oldTail = tail
        var isComplete = true
        while tail < head {
            let offset = tail % size
            var sample = samples + offset
            let header = sample.load(as: perf_event_header.self)
            let length = Int(header.size)
            guard length > Self.recordOffset, length <= Self.sampleLimit else {
                isComplete = false
                tail = head
                break
            }
            if offset + length > size {
                joined.copyMemory(from: sample, byteCount: size - offset)
                (joined + size - offset).copyMemory(from: samples, byteCount: offset + length - size)
                sample = joined
            }
            if header.type == PERF_RECORD_SAMPLE.rawValue {
                let time = sample.load(fromByteOffset: Self.timeOffset, as: UInt64.self)
                if time > end { break }
                if !receive(sample + Self.recordOffset, time) { isComplete = false }
            } else if header.type == PERF_RECORD_LOST.rawValue, hasReportedLoss {
                hasReportedLoss = false
            } else {
                isComplete = false
            }
            tail += length
        }
        trace_set_tail(mapping, tail)
        let wasFull = trace_head(mapping) - oldTail > size - 2 * Self.sampleLimit
        if wasFull { hasReportedLoss = true }
        return isComplete && !wasFull
    }

    func isRunning() -> Bool {
        let before = runningTime()
        return (0..<3).contains { _ in runningTime() > before }
    }

    private func runningTime() -> UInt64 {
        var counter: (count: UInt64, time: UInt64) = (0, 0)
        return withUnsafeMutableBytes(of: &counter) { read(owner.descriptor, $0.baseAddress, $0.count) } > 0
            ? counter.time : 0
    }
}
