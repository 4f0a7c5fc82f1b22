/// The timers of a simulated process. Each setting has a number, by which its event is recognised when it comes up.
public struct TimerTable<Timer: Hashable & Sendable>: Sendable {
    private var numbers: [Timer: Int] = [:]
    private var count = 0

    public init() {}

    /// Sets a timer, also if it is set already.
    public mutating func set(_ timer: Timer) -> Int {
        count += 1
        numbers[timer] = count
        return count
    }

    public mutating func cancel(_ timer: Timer) { numbers[timer] = nil }
    public mutating func cancelAll() { numbers = [:] }

    /// Whether the timer fires now: it was neither cancelled nor set again since it got this number.
    public mutating func fires(_ timer: Timer, _ number: Int) -> Bool {
        guard numbers[timer] == number else { return false }
        numbers[timer] = nil
        return true
    }
}
