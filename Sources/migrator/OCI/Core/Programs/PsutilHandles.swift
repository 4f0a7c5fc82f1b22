/// When the processes of a container have started, as they see it themselves. A restore changes all these times.
package struct StartTimes: Sendable {
    /// Hundredths of a second since the boot, by the process's number in the container.
    package var ticks: [Int32: Int]
    /// Seconds since 1970.
    package var boot: Double

    package init(ticks: [Int32: Int], boot: Double) { (self.ticks, self.boot) = (ticks, boot) }

    /// psutil compares for equality, so this must round as its own division does.
    fileprivate func seconds(of process: Int32) -> Double? { ticks[process].map { Double($0) / 100 } }
}

/// A float in the memory of Python in which psutil remembers a time that a restore changes.
///
/// A `psutil.Process` knows its process by the tuple of its ID and its start time. If the kernel shows another time,
/// psutil takes the process for ended: `is_running` is false, and `kill` and `children` raise `NoSuchProcess`.
package struct PsutilTime: Equatable, Sendable {
    package enum Meaning: Equatable, Sendable {
        /// The start of a process in seconds since the boot, as psutil has it since version 7.1.
        case sinceBoot(Int32)
        /// The start of a process in seconds since 1970, as earlier versions have it.
        case sinceEpoch(Int32)
        /// The time of the boot, which those versions keep and add.
        case boot
    }

    /// What follows the name of a process in the name of the fact with its times.
    package static let subject = "psutil"
    package static let detail = "start times"

    package var address: UInt
    /// The bits of the float at the source.
    package var old: UInt64
    package var meaning: Meaning

    package init(address: UInt, old: UInt64, _ meaning: Meaning) {
        (self.address, self.old, self.meaning) = (address, old, meaning)
    }

    /// One word of the fact's value.
    package var word: String {
        switch meaning {
        case .sinceBoot(let process): "\(address):\(old):since-boot:\(process)"
        case .sinceEpoch(let process): "\(address):\(old):since-epoch:\(process)"
        case .boot: "\(address):\(old):boot"
        }
    }

    package init?(word: String) {
        let parts = word.parts(":")
        guard parts.count >= 3, let address = UInt(parts[0]), let old = UInt64(parts[1]) else { return nil }
        switch (parts[2], parts.dropFirst(3).first.flatMap { Int32($0) }) {
        case ("since-boot", let process?): self.init(address: address, old: old, .sinceBoot(process))
        case ("since-epoch", let process?): self.init(address: address, old: old, .sinceEpoch(process))
        case ("boot", nil): self.init(address: address, old: old, .boot)
        default: return nil
        }
    }

    /// What psutil would compute now; nil if the process is missing.
    package func value(by times: StartTimes) -> Double? {
        switch meaning {
        case .sinceBoot(let process): times.seconds(of: process)
        case .sinceEpoch(let process): times.seconds(of: process).map { $0 + times.boot }
        case .boot: times.boot
        }
    }
}

/// Finds each ``PsutilTime`` in the memory of a CPython process with 64 bits.
///
/// A float counts only if it is exactly the start time of a running process, and a tuple of two pairs it with that
/// process's ID. So an equal number of the program's own stays as it is.
package enum PsutilSearch {
    /// Gets an address, and the words from there on. The last word is also the first of the next piece.
    package typealias Visit = (Int, UnsafeBufferPointer<UInt64>) -> Void

    /// Bytes before the content of an object, in the usual build of CPython and in the free-threaded one.
    private static let headerSizes: [UInt64] = [16, 32]
    /// The bits of the floats that may be seconds since 1970: the years 2001 to 2106.
    private static let dates = 1e9.bitPattern..<0x1p32.bitPattern
    /// What the pointer to an object's type can be. It precedes a float's value, which tells that from an array's.
    private static let pointers: Range<UInt64> = 0x1000..<1 << 56

    /// - Parameters:
    ///   - scan: visits all of the process's own memory. It is called twice at most.
    ///   - read: returns the word at an address, if that is mapped.
    package static func find(
        _ times: StartTimes, scan: (Visit) throws -> Void, read: @escaping (UInt64) -> UInt64?
    ) rethrows -> [PsutilTime] {
        let floats = try floats(like: times, scan)
        let boots = Set(floats.values.filter { $0 >= 1e9 && $0 == $0.rounded() })
        let starts = times.ticks.keys.compactMap(times.seconds)
        let candidates = floats.filter { _, value in
            starts.contains { value == $0 || boot(of: value, start: $0, among: boots) != nil }
        }
        var found: [UInt64: PsutilTime.Meaning] = [:]
        var usedBoots = Set<Double>()
        for (address, process) in try tuples(with: Set(candidates.keys), scan, read) {
            guard let value = candidates[address], let start = times.seconds(of: process) else { continue }
            if value == start {
                found[address] = .sinceBoot(process)
            } else if let boot = boot(of: value, start: start, among: boots) {
                found[address] = .sinceEpoch(process)
                usedBoots.insert(boot)
            }
        }
        for (address, value) in floats where usedBoots.contains(value) { found[address] = .boot }
        return found.keys.sorted().compactMap { address in
            found[address].map { PsutilTime(address: UInt(address), old: floats[address]?.bitPattern ?? 0, $0) }
        }
    }

    /// The time of the boot that psutil has added. It differs from the kernel's if the clock was set since.
    private static func boot(of value: Double, start: Double, among boots: Set<Double>) -> Double? {
        let boot = (value - start).rounded()
        return start + boot == value && boots.contains(boot) ? boot : nil
    }

    /// The floats that are a date or a start time, by the address of their value.
    private static func floats(like times: StartTimes, _ scan: (Visit) throws -> Void) rethrows -> [UInt64: Double] {
        let starts = Set(times.ticks.keys.compactMap { times.seconds(of: $0)?.bitPattern })
        let (lowest, end, pointers) = (starts.min() ?? dates.lowerBound, dates.upperBound, pointers)
        var floats: [UInt64: Double] = [:]
        try scan { address, words in
            for index in 1..<max(1, words.count) where words[index] >= lowest && words[index] < end {
                let bits = words[index]
                guard pointers.contains(words[index - 1]), dates.contains(bits) || starts.contains(bits) else {
                    continue
                }
                floats[UInt64(address + 8 * index)] = Double(bitPattern: bits)
            }
        }
        return floats
    }

    /// The tuples of an integer and one of these floats.
    private static func tuples(
        with floats: Set<UInt64>, _ scan: (Visit) throws -> Void, _ read: @escaping (UInt64) -> UInt64?
    ) rethrows -> [(float: UInt64, integer: Int32)] {
        guard let lowest = floats.min().map({ $0 - 32 }), let highest = floats.max() else { return [] }
        var tuples: [(UInt64, Int32)] = []
        try scan { address, words in
            for index in 1..<max(1, words.count) where words[index] >= lowest && words[index] < highest {
                guard let header = headerSizes.first(where: { floats.contains(words[index] + $0) }) else { continue }
                // The length precedes the items. Since Python 3.14 the tuple's hash lies between them.
                let items = UInt64(address + 8 * (index - 1))
                guard read(items - 8) == 2 || read(items - 16) == 2,
                    let digits = read(words[index - 1] &+ header &+ 8)
                else { continue }
                tuples.append((words[index] + header, Int32(truncatingIfNeeded: digits)))
            }
        }
        return tuples
    }
}
