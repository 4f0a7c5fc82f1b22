import Contracts
import GossipCore
import Runtime
import Synchronization
import Transport

/// The lasting connection to a peer: requests in the body of `POST /link`, replies in its response.
///
/// A message on it costs a small part of the processor time of an HTTP request. A link is never repaired: the next request opens
/// a new one.
final class PeerLink: Sendable {
    typealias Completion = @Sendable (PeerClient.Outcome<PeerReply>) -> Void

    private struct Waiting {
        var since: ContinuousClock.Instant
        var complete: Completion
    }

    private struct State {
        /// In the order of the requests, which is also that of the replies.
        var waiting: [Waiting] = []
        /// For how many checks a reply has been due.
        var silence = 0
        /// The longest ``silence`` that a reply ended, since the last check.
        var endedSilence: Int?
        /// Why the link has ended.
        var end: String?
    }

    let address: String
    private let request: OpenRequest
    private let state = Mutex(State())

    /// - Throws: what is wrong with the address.
    init(client: HTTPClient, peer: NodeID, address: String) throws {
        self.address = address
        let endpoint = try Endpoint.device(
            parsing: address, defaultPort: GossipSettings.defaultPort, key: PublicKey(unchecked: peer.bytes))
        request = try client.open(ClientRequest("POST", endpoint, "/link", timeout: nil))
    }

    var hasEnded: Bool { state.withLock { $0.end != nil } }

    /// Sends a request. `complete` is called once, when the reply is there or the link has ended.
    func send(_ content: PeerRequest, complete: @escaping Completion) {
        // Under the lock, so that requests are written in the order in which they wait for their replies.
        let end = state.withLock { state in
            if state.end == nil {
                state.waiting.append(Waiting(since: .now, complete: complete))
                request.write(FrameReader.frame(content))
            }
            return state.end
        }
        if let end { complete(.failed(end)) }
    }

    /// Sends messages that need no reply. They are lost if the link has ended.
    func notify(_ batch: Batch) { request.write(FrameReader.frame(PeerRequest.notify(batch))) }

    /// Reads replies until the link ends.
    func run() async {
        do {
            let response = try await request.response().successful()
            var frames = FrameReader(limit: GossipLimits.requestBytes)
            for try await bytes in response.body {
                frames.append(bytes)
                while let frame = try frames.next() { receive(try PeerReply(encoded: frame)) }
            }
            end("\(address) closed the connection")
        } catch { end("\(error)") }
    }

    /// Ends the link if a reply is overdue. Called every second, or less often if this device is busy: then the reply may only wait to
    /// be read.
    func check(_ allowed: inout AllowedSilence) {
        let isOverdue = state.withLock { state in
            state.silence = state.waiting.isEmpty ? 0 : state.silence + 1
            if let ended = state.endedSilence.take() { allowed.replied(after: ended) }
            return state.silence > allowed.checks
        }
        guard isOverdue else { return }
        allowed.ended()
        end("\(address) did not answer in time")
    }

    private func receive(_ reply: PeerReply) {
        let first = state.withLock { state -> Waiting? in
            state.endedSilence = max(state.endedSilence ?? 0, state.silence)
            state.silence = 0
            return state.waiting.isEmpty ? nil : state.waiting.removeFirst()
        }
        guard let first else { return end("\(address) sent a reply without a request") }
        if case .refused(let reason) = reply { return first.complete(.refused(reason)) }
        first.complete(.done(reply, roundTrip: Int64(first.since.duration(to: .now) / .microseconds(1))))
    }

    func end(_ reason: String) {
        let waiting = state.withLock { state in
            if state.end == nil { state.end = reason }
            defer { state.waiting = [] }
            return state.waiting
        }
        request.cancel()
        for one in waiting { one.complete(.failed(reason)) }
    }
}

/// For how many checks a peer may owe a reply. A new link costs both devices more than any message. So a peer that is slow, and not away,
/// gets more time with each link that ended too early.
struct AllowedSilence {
    /// More than a round trip with a delay of three seconds each way. A new link would need three of them.
    private static let least = 8
    private static let most = 60

    private(set) var checks = least

    mutating func ended() { checks = min(2 * checks, Self.most) }

    mutating func replied(after silence: Int) { checks = min(max(checks - 1, 3 * silence, Self.least), Self.most) }
}
