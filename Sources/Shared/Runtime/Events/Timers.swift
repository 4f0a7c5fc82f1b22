import Synchronization

/// One-shot timers by key, on the monotonic clock. A new timer replaces the one with the same key.
///
/// A timer that was cancelled or replaced before it fired never fires.
public final class Timers<Key: Hashable & Sendable>: Sendable {
    private struct Armed {
        var generation: UInt64
        /// In the event loop.
        var number: UInt64
    }

    private struct State {
        var generation: UInt64 = 0
        var armed: [Key: Armed] = [:]
    }

    private let state = Mutex(State())

    public init() {}

    deinit { for timer in state.withLock({ $0.armed.values }) { EventLoop.shared.removeTimer(timer.number) } }

    /// The number of timers that wait.
    public var count: Int { state.withLock { $0.armed.count } }

    /// - Parameter fire: must not wait for anything.
    public func arm(_ key: Key, after delay: Duration, then fire: @escaping @Sendable () -> Void) {
        let replaced = state.withLock { state in
            state.generation += 1
            let generation = state.generation
            let number = EventLoop.shared.addTimer(after: delay) { [weak self] in
                if self?.remove(key, generation) == true { fire() }
            }
            return state.armed.updateValue(Armed(generation: generation, number: number), forKey: key)
        }
        if let replaced { EventLoop.shared.removeTimer(replaced.number) }
    }

    public func cancel(_ key: Key) {
        guard let timer = state.withLock({ $0.armed.removeValue(forKey: key) }) else { return }
        EventLoop.shared.removeTimer(timer.number)
    }

    /// Removes the timer if it was not replaced or cancelled.
    private func remove(_ key: Key, _ generation: UInt64) -> Bool {
        state.withLock { state in
            guard state.armed[key]?.generation == generation else { return false }
            state.armed[key] = nil
            return true
        }
    }
}
