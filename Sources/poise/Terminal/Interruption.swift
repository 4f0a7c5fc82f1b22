import Dispatch
import Glibc
import Synchronization

/// What has to be done also if a signal ends the command, such as removing a temporary file.
struct Interruption: Sendable {
    static let signals = [SIGINT, SIGTERM, SIGHUP]
    /// A shell reports a program that a signal has ended as this, plus the signal's number.
    static let signalBase: Int32 = 128

    private struct State {
        var actions: [(id: Int, action: @Sendable (Int32?) -> Void)] = []
        var count = 0
        var sources: [any DispatchSourceSignal]?
        /// Whether a first signal has to wait, and the one that does.
        var postpones = false
        var postponed: Int32?

        mutating func listen() { sources = sources ?? Interruption.signals.compactMap(Interruption.source) }

        mutating func take(_ id: Int) -> (@Sendable (Int32?) -> Void)? {
            actions.firstIndex { $0.id == id }.map { actions.remove(at: $0).action }
        }

        func end(by signal: Int32) -> Never {
            for entry in actions.reversed() { entry.action(signal) }
            _exit(Interruption.signalBase + signal)
        }
    }

    private static let state = Mutex(State())

    private let id: Int

    init(_ action: @escaping @Sendable () -> Void) { self.init(bySignal: { _ in action() }) }

    /// - Parameter action: gets the signal; nil from ``perform()``.
    init(bySignal action: @escaping @Sendable (Int32?) -> Void) {
        id = Self.state.withLock { state in
            state.listen()
            state.count += 1
            state.actions.append((state.count, action))
            return state.count
        }
    }

    /// Does it now, and not again. A signal waits for that, because the earlier actions may remove what this one needs.
    func perform() { Self.state.withLock { $0.take(id)?(nil) } }

    func cancel() { Self.state.withLock { _ = $0.take(id) } }

    /// A signal ends the command only after `body`. A second one ends it at once.
    static func postponed(during body: () async throws -> Void) async throws {
        state.withLock { state in
            state.listen()
            state.postpones = true
        }
        // An error ends the command anyway, and the user must read it.
        defer { state.withLock { $0.postpones = false } }
        try await body()
        fflush(nil)
        state.withLock { state in
            if let signal = state.postponed { state.end(by: signal) }
            state.postpones = false
        }
    }

    private static func source(for number: Int32) -> (any DispatchSourceSignal)? {
        // As under nohup.
        let wasIgnored = unsafeBitCast(signal(number, SIG_IGN), to: Int.self) == unsafeBitCast(SIG_IGN, to: Int.self)
        guard !wasIgnored else { return nil }
        let source = DispatchSource.makeSignalSource(signal: number, queue: DispatchQueue(label: "poise.signals"))
        source.setEventHandler { receive(number) }
        source.resume()
        return source
    }

    private static func receive(_ signal: Int32) {
        // With the lock, the command can't end by itself meanwhile.
        state.withLock { state in
            guard state.postpones, state.postponed == nil else { state.end(by: signal) }
            state.postponed = signal
            Console.show("finishing the change that has begun. Ctrl-C again leaves it half done, until you repeat it")
        }
    }
}
