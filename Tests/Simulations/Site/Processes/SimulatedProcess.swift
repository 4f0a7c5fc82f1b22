import SimulationKernel

/// The services of a device.
public enum Service: String, CaseIterable, Sendable { case monitor, gossip, consensus, planner, migrator }

/// A service as a process.
///
/// It can be killed at any moment, also between two effects of a step, and starts again with nothing but what is on its disk.
/// Messages to it and timers of it are lost then.
class SimulatedProcess {
    let service: Service
    unowned let device: SimulatedDevice
    private(set) var isUp = false
    /// A number that changes with each start and each end of the process.
    private(set) var run = 0
    private var startedAt: Int64 = 0
    /// Until then the process gets no processor time.
    private var stalledUntil: Int64 = 0
    /// The last time at which the process was down or had no processor time.
    var lastUnavailable: Int64 { isUp ? min(time.now, max(startedAt, stalledUntil)) : time.now }

    init(_ service: Service, on device: SimulatedDevice) {
        self.service = service
        self.device = device
    }

    var site: SimulatedSite { device.site }
    var time: SimulatedTime { device.site.time }

    func start() {
        guard !isUp, device.isOn, service != .migrator || !device.isWitness else { return }
        run += 1
        isUp = true
        stalledUntil = 0
        startedAt = time.now
        didStart()
        device.connectFeeds(of: service)
    }

    func kill() {
        guard isUp else { return }
        isUp = false
        run += 1
        didEnd()
    }

    func stall(for milliseconds: Int64) { stalledUntil = time.now + milliseconds }

    /// Loads what is on the disk.
    func didStart() {}
    /// Clears all other state.
    func didEnd() {}

    /// Runs `action` after a delay, unless the process ends before.
    func after(_ delay: Int64, _ action: @escaping () -> Void) {
        let run = run
        let slowness = device.slowness > 0 ? time.draw(0...device.slowness) : 0
        time.after(delay + slowness) { [unowned self] in
            guard self.run == run else { return }
            if stalledUntil > time.now { return after(stalledUntil - time.now, action) }
            action()
        }
    }

    /// Performs the effects of a step in order. The process may die before any of them, or the device lose its power: this effect
    /// and the later ones are then not performed.
    func perform<Effect>(_ effects: [Effect], _ body: (Effect) -> Void) {
        let run = run
        for effect in effects {
            if site.crashRate > 0, time.draw(0...9_999) < site.crashRate { site.crash(device, service) }
            switch site.plannedFaults?.fault(at: .effect) {
            case .exit: site.endPrograms()
            case let fault?:
                site.crash(device, service, withPower: fault == .powerCut)
                if site.plannedFaults?.losesJournals == true { device.disk.lose(.journal) }
            case nil: break
            }
            guard self.run == run else { return }
            body(effect)
        }
    }
}

/// The timers of a process, by its device's clock.
final class ProcessTimers<Timer: Hashable & Sendable> {
    private unowned let process: SimulatedProcess
    private var table = TimerTable<Timer>()

    init(of process: SimulatedProcess) { self.process = process }

    /// Sets a timer, also if it is set already.
    func set(_ timer: Timer, after delay: Int64, _ action: @escaping () -> Void) {
        let number = table.set(timer)
        process.after(process.device.clock.duration(delay)) { [unowned self] in
            if table.fires(timer, number) { action() }
        }
    }

    func cancel(_ timer: Timer) { table.cancel(timer) }
}

/// Requests to a process that have no reply yet.
final class PendingReplies<Reply> {
    private unowned let process: SimulatedProcess
    private var receivers: [UInt64: (Reply?) -> Void] = [:]
    private var count: UInt64 = 0

    init(of process: SimulatedProcess) { self.process = process }

    /// - Parameter receiver: called with nil if the process dies first.
    /// - Returns: the request's number.
    func add(_ receiver: @escaping (Reply?) -> Void) -> UInt64 {
        count += 1
        receivers[count] = receiver
        return count
    }

    func reply(to number: UInt64, _ reply: Reply?) {
        guard let receiver = receivers.removeValue(forKey: number) else { return }
        process.time.after(1) { receiver(reply) }
    }

    /// Breaks all connections, as when the process dies.
    func fail() {
        for number in receivers.keys.sorted() { reply(to: number, nil) }
    }
}
