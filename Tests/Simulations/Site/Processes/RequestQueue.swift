/// Requests to another process of the device, one after the other. Each is repeated until it gets a reply, for five seconds.
final class RequestQueue {
    private struct Request {
        var addedAt: Int64
        var send: (_ finish: @escaping (Bool) -> Void) -> Void
    }

    private static let timeout: Int64 = 5_000
    private static let firstBackOff: Int64 = 50

    private unowned let process: SimulatedProcess
    private var requests: [Request] = []
    private var isBusy = false
    private var backOff = firstBackOff

    init(of process: SimulatedProcess) { self.process = process }

    /// - Parameter send: calls `finish` with whether there was a reply.
    func add(_ send: @escaping (_ finish: @escaping (Bool) -> Void) -> Void) {
        requests.append(Request(addedAt: process.time.now, send: send))
        sendNext()
    }

    func removeAll() {
        requests = []
        isBusy = false
        backOff = Self.firstBackOff
    }

    private func sendNext() {
        guard !isBusy, let request = requests.first else { return }
        isBusy = true
        let run = process.run
        request.send { [self] hasReply in
            guard process.run == run else { return }
            if hasReply || process.time.now + backOff >= request.addedAt + Self.timeout {
                requests.removeFirst()
                isBusy = false
                backOff = Self.firstBackOff
                sendNext()
            } else {
                process.after(backOff) { [self] in
                    isBusy = false
                    sendNext()
                }
                backOff = min(backOff * 2, 500)
            }
        }
    }
}
