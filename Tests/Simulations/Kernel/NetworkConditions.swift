public import Machine

/// What a simulated network does to messages.
public struct NetworkConditions: Sendable {
    /// Of 1,000 messages so many are lost, and so many of the others arrive twice.
    public var loss: Int
    public var duplication: Int
    /// So many take 3 to 15 seconds, which is longer than their senders wait.
    public var late: Int
    /// Milliseconds that a message takes.
    public var delay: ClosedRange<Int>

    public init(loss: Int = 0, duplication: Int = 0, late: Int = 0, delay: ClosedRange<Int> = 1...20) {
        (self.loss, self.duplication, self.late, self.delay) = (loss, duplication, late, delay)
    }

    /// How many copies of a message arrive.
    public func copies(_ random: inout SplitMix64) -> Int {
        if random.chance(perMille: loss) { return 0 }
        return random.chance(perMille: duplication) ? 2 : 1
    }
}
