import Glibc
import OCICore

/// The threads of a frozen app that are in an ``InterruptedWait``, or on ARM in a ``RestartedWait``.
struct WaitingThreads {
    private typealias Waiting = (thread: TracedProcess, wait: InterruptedWait)

    /// The list can skip a timer when another one ends while it is read.
    private static let readingsOfTimers = 3
    private static let nanosecondsPerSecond = 1_000_000_000
    private static let nanosecondsPerMillisecond = 1_000_000

    private var all: [Waiting] = []
    /// On ARM only its registers tell what a stopped thread has waited in.
    private var unknown: [TracedProcess] = []

    var isEmpty: Bool { all.isEmpty && unknown.isEmpty }
    var hasTimeLimits: Bool { all.contains { $0.wait.limit != nil } }

    init(of processes: [Int32]) {
        for process in processes {
            // A main thread that has ended stays in the list, without a program.
            let threads = files.numbers(in: "/proc/\(process)/task").filter { files.exists("/proc/\($0)/exe") }
                .map(TracedProcess.init)
            #if arch(arm64)
                unknown += threads
            #else
                all += Self.waiting(among: threads, of: process)
            #endif
        }
    }

    /// Has each thread make its call again, for the time that is left. If that is unknown, CRIU interrupts the call.
    func prepareForCRIU() throws {
        for thread in unknown { try thread.endRestartedWait() }
        let waiting = try all.filter { try $0.thread.continuesCall }
        let ofPolls = try Self.timesLeft(ofPolls: waiting.filter { $0.wait.limit == .ofPoll }.map(\.thread))
        for (thread, wait) in waiting {
            var left = ofPolls[thread.id]
            switch wait.limit {
            case nil:
                try thread.prepare(wait, with: wait.arguments)
            case .ofPoll:
                break
            case .ofSleep(let rest):
                // The app may have been frozen for long. The kernel writes the rest anew at each interruption.
                try TracedProcess.whileWaiting([thread]) {}
                left = try Self.nanoseconds(at: rest, of: thread)
            case .ofSleepWithoutRest:
                left = try Self.timeLeft(ofSleep: thread)
            }
            if let left, try thread.continuesCall { try Self.prepare((thread, wait), nanoseconds: left) }
        }
    }

    /// For the original, whose clock has gone on. The kernel counts again from now, however long the app stays frozen.
    func goOn(afterMicroseconds pause: Int) throws {
        let waiting = try all.filter { try $0.wait.limit != nil && $0.thread.repeats($0.wait) }
        for each in waiting { try Self.prepare(each, nanoseconds: try Self.prepared(each) - pause * 1_000) }
        try TracedProcess.whileWaiting(waiting.map(\.thread)) {}
    }

    private static func waiting(among threads: [TracedProcess], of process: Int32) -> [Waiting] {
        var areas: [MemoryArea]?
        return threads.compactMap { thread in
            let wait = InterruptedWait((try? files.read("/proc/\(thread.id)/syscall")) ?? "") {
                areas = areas ?? (try? files.areas(of: process))
                return areas ?? []
            }
            return wait.flatMap { isShortSleep($0, of: thread) ? nil : (thread, $0) }
        }
    }

    /// Many programs have threads that doze in a loop. To find the timer of each would lengthen the pause.
    private static func isShortSleep(_ wait: InterruptedWait, of thread: TracedProcess) -> Bool {
        guard case .ofSleepWithoutRest(let request) = wait.limit else { return false }
        return ((try? nanoseconds(at: request, of: thread)) ?? 0) < nanosecondsPerSecond
    }

    private static var timers: [WakeUpTimer] { WakeUpTimer.all(in: (try? files.read("/proc/timer_list")) ?? "") }

    /// For a moment each thread has a timer slack that no other has.
    ///
    /// - Returns: nanoseconds, by thread.
    private static func timesLeft(ofPolls threads: [TracedProcess]) throws -> [Int32: Int] {
        let paths = threads.map { "/proc/\($0.id)/timerslack_ns" }
        let ownSlacks = try paths.map(files.read)
        // Other apps of the device may be saved at the same time.
        let firstSlack = Int.random(in: WakeUpTimer.unusedSlacks.dropLast(threads.count))
        let slacks = firstSlack..<firstSlack + threads.count
        defer { for (path, slack) in zip(paths, ownSlacks) { try? files.write(slack, to: path) } }
        for (path, slack) in zip(paths, slacks) { try? files.write("\(slack)", to: path) }
        var found: [Int32: Int] = [:]
        try TracedProcess.whileWaiting(threads) {
            for _ in 1...readingsOfTimers where found.count < threads.count {
                for timer in timers where slacks.contains(timer.slack) {
                    found[threads[timer.slack - firstSlack].id] = timer.timeLeft
                }
            }
        }
        return found
    }

    /// - Returns: the nanoseconds of the one timer without a slack that appears when the thread sleeps again.
    private static func timeLeft(ofSleep thread: TracedProcess) throws -> Int? {
        for _ in 1...readingsOfTimers where try thread.continuesCall {
            let earlier = Set(timers.map(\.end))
            var new: [WakeUpTimer] = []
            try TracedProcess.whileWaiting([thread]) {
                new = timers.filter { $0.slack == 0 && !earlier.contains($0.end) }
            }
            if new.count == 1 { return new[0].timeLeft }
        }
        return nil
    }

    private static func prepare(_ waiting: Waiting, nanoseconds: Int) throws {
        let left = max(0, nanoseconds)
        var arguments = waiting.wait.arguments
        if case .ofSleep(let rest) = waiting.wait.limit {
            let time = timespec(tv_sec: left / nanosecondsPerSecond, tv_nsec: left % nanosecondsPerSecond)
            try ProcessMemory(waiting.thread.id).swap(withUnsafeBytes(of: time, Array.init), at: rest)
        } else {
            // No call ends before its time, so this rounds up.
            let milliseconds = left / nanosecondsPerMillisecond + (left % nanosecondsPerMillisecond).signum()
            guard milliseconds <= Int32.max else { return }
            arguments[InterruptedWait.pollLimit] = UInt(milliseconds)
        }
        try waiting.thread.prepare(waiting.wait, with: arguments)
    }

    /// - Returns: the nanoseconds that the thread was prepared with.
    private static func prepared(_ waiting: Waiting) throws -> Int {
        if case .ofSleep(let rest) = waiting.wait.limit { return try nanoseconds(at: rest, of: waiting.thread) }
        return Int(Int32(truncatingIfNeeded: try waiting.thread.arguments[InterruptedWait.pollLimit]))
            * nanosecondsPerMillisecond
    }

    /// - Parameter address: that of a `timespec`. The app can have written anything there.
    private static func nanoseconds(at address: UInt, of thread: TracedProcess) throws -> Int {
        let bytes = try ProcessMemory(thread.id).read(MemoryLayout<timespec>.size, at: address)
        let time = bytes.withUnsafeBytes { $0.loadUnaligned(as: timespec.self) }
        let seconds = min(max(0, time.tv_sec), Int.max / nanosecondsPerSecond - 1)
        return seconds * nanosecondsPerSecond + min(max(0, time.tv_nsec), nanosecondsPerSecond)
    }
}
