/// A system call of x86-64 in which a thread waits, and how the thread can make it again.
///
/// After a freeze the kernel goes on with `poll`, with a sleep and with a wait for a futex from notes of its own. CRIU
/// can't read those, so it ends the call with `EINTR`, also in the original. Some programs take that for fatal, and
/// others wake too early. But CRIU does repeat a call that the kernel has marked as ``repeated``.
package struct InterruptedWait: Equatable, Sendable {
    /// A time limit that counts from the call. The repeated call gets only the time that is left. Otherwise it would be
    /// late, and an app with frequent snapshots would never reach its limit.
    package enum Limit: Equatable, Sendable {
        /// In milliseconds, in the argument ``InterruptedWait/pollLimit``.
        case ofPoll
        /// The kernel writes the time that is left to the address `rest`, and the repeated sleep reads it there.
        case ofSleep(rest: UInt)
        /// The `request` may be a constant of the program, so a `poll` without files sleeps for the time that is left.
        case ofSleepWithoutRest(request: UInt)
    }

    package enum Call: Int, Sendable {
        case poll = 7
        case sleep = 35
        case futex = 202
        case sleepByClock = 230
    }

    /// The kernel's result for a call that it goes on with.
    package static let continued = -516
    /// Its result for one that it repeats.
    package static let repeated = -514
    package static let pollLimit = 2

    /// Takes the place of the call after the thread was stopped once.
    private static let continuation = 219
    /// `FUTEX_WAIT` and `FUTEX_WAIT_BITSET`, with their flags. Only the second waits until a point in time.
    fileprivate static let futexWaitsFor: [UInt] = [0, 128]
    private static let futexWaitsUntil: [UInt] = [9, 137, 265, 393]
    private static let anyWaker = UInt(UInt32.max)
    private static let lowestAddress: UInt = 0x10000
    private static let cLibraries = ["libc.so", "libc-2.", "ld-musl-"]

    package private(set) var call: Call
    package private(set) var arguments: [UInt]
    /// Nil if the call has no time limit, or waits until a point in time.
    package private(set) var limit: Limit?
    /// The address of the instruction after the call.
    package let next: UInt

    /// - Parameters:
    ///   - line: a thread's file `syscall`: the number of the call, six arguments, the stack and the next instruction.
    ///   - areas: the memory of its process. The kernel preserves a call's arguments, and code may rely on that. So
    ///     they are changed only in the C library, whose functions return without using them again.
    package init?(_ line: String, areas: () -> [MemoryArea]) {
        let words = line.words
        let values = words.dropFirst().compactMap { $0.after("0x").flatMap { UInt($0, radix: 16) } }
        guard values.count == 8, let number = Int(words[0]),
            let found = number == Self.continuation ? Self.continuedCall(values) : Call(rawValue: number)
        else { return nil }
        (call, arguments, next) = (found, Array(values.prefix(4)), values[7])
        switch found {
        case .poll:
            guard Int32(truncatingIfNeeded: arguments[Self.pollLimit]) >= 0 else { return }
            limit = .ofPoll
            // `poll` doesn't use it, and after the next stop it shows that this is no futex.
            arguments[3] = 0
        case .futex:
            guard Self.futexWaitsUntil.contains(arguments[1]), arguments[3] != 0 else { return nil }
        case .sleep:
            sleepOn(request: 0)
        case .sleepByClock:
            // CRIU repeats a sleep until a point in time.
            guard arguments[1] == 0 else { return nil }
            sleepOn(request: 2)
        }
        let changesArguments = limit == .ofPoll || !values.starts(with: arguments)
        if changesArguments, !isInCLibrary(areas()) { return nil }
    }

    private mutating func sleepOn(request place: Int) {
        let (request, rest) = (arguments[place], arguments[place + 1])
        if rest == 0 {
            (call, arguments, limit) = (.poll, [0, 0, 0, 0], .ofSleepWithoutRest(request: request))
        } else {
            arguments[place] = rest
            limit = .ofSleep(rest: rest)
        }
    }

    private func isInCLibrary(_ areas: [MemoryArea]) -> Bool {
        let name = areas.first { $0.range.contains(next) }?.path.parts("/").last ?? ""
        return Self.cLibraries.contains(where: name.hasPrefix)
    }

    /// Only the arguments tell which call the kernel goes on with.
    ///
    /// - Returns: nil if they fit calls that do different things.
    private static func continuedCall(_ arguments: [UInt]) -> Call? {
        let (first, second) = (arguments[0], arguments[1])
        guard first >= lowestAddress else {
            // A clock and the address of a request, or no files and a time limit. A low address looks like a limit.
            if Int(bitPattern: arguments[2]) > Int(UInt32.max) { return .sleepByClock }
            return (first, second) == (0, 0) && arguments[2] <= Int32.max ? .poll : nil
        }
        guard second < lowestAddress else { return .sleep }
        if arguments[3] >= lowestAddress, (futexWaitsFor + futexWaitsUntil).contains(second) {
            return arguments[5] == anyWaker ? .futex : nil
        }
        // A `poll` of no files is a sleep, too.
        return second == 0 ? .sleep : .poll
    }
}

/// On ARM a stopped thread stands before the call in which it has waited, and CRIU has it make the call again. A time
/// limit that counts from the call begins anew then, so an app with frequent snapshots would never reach it.
package enum RestartedWait {
    private static let (futex, sleep, sleepByClock) = (98, 101, 115)
    private static let (woken, interrupted) = (0, -4)

    /// The caller of a futex must expect to be woken for nothing, and then computes the time that is left.
    ///
    /// - Returns: the result with which such a call ends instead; nil if it can be made again.
    package static func result(ofCall number: Int, arguments: [UInt]) -> Int? {
        switch number {
        case futex: InterruptedWait.futexWaitsFor.contains(arguments[1]) && arguments[3] != 0 ? woken : nil
        // The kernel has written the rest of a sleep to the argument after the request. That may be the same place.
        case sleep: arguments[0] != arguments[1] ? interrupted : nil
        case sleepByClock: arguments[1] == 0 && arguments[2] != arguments[3] ? interrupted : nil
        default: nil
        }
    }
}

/// A timer in the kernel's file `timer_list`, the only place that shows how long a `poll` will still wait.
///
/// The list doesn't say whose a timer is. The ``slack`` helps to tell.
package struct WakeUpTimer: Equatable, Sendable {
    /// No thread has one of these by itself: `poll` chooses up to a tenth of a second, unless the thread's is greater.
    package static let unusedSlacks = 200_000_000..<900_000_000

    /// Nanoseconds, as all here. This one tells a timer from others.
    package let end: Int
    package let timeLeft: Int
    /// The time by which the kernel may delay it. A sleep has none after it was interrupted.
    package let slack: Int

    package static func all(in text: String) -> [Self] {
        let lines = text.lines
        return zip(lines, lines.dropFirst()).compactMap { function, times in
            // Such as "# expires at 1500-1550 nsecs [in 300 to 350 nsecs]".
            guard function.cut(at: " hrtimer_wakeup,") != nil, case let words = times.words, words.count == 10,
                let end = Int(words[3].parts("-")[0]), let earliest = Int(words[6]), let latest = Int(words[8])
            else { return nil }
            return Self(end: end, timeLeft: earliest, slack: latest &- earliest)
        }
    }
}
