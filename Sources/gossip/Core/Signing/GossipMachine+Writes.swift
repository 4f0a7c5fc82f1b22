public import Contracts
import Machine

/// The writes that the shell has not finished, and what may be sent only after them.
struct PendingWrites: Sendable {
    /// What is signed, and known to nobody yet.
    enum Output: Sendable {
        case message(OwnMessage)
        case signature(SigningRequest, Signature, RequestID)
    }

    private struct Write: Sendable {
        /// Monotonic milliseconds.
        var since: Int64
        /// The ends of the ranges of sequence numbers, if it stores them.
        var bounds: [MessageKind: UInt64]?
        var outputs: [Output] = []
    }

    /// The oldest first.
    private var writes: [Write] = []
    private var storedBounds: [MessageKind: UInt64] = [:]

    var isEmpty: Bool { writes.isEmpty }
    var isFull: Bool { writes.reduce(0) { $0 + $1.outputs.count } >= GossipLimits.heldForDisk }

    /// Milliseconds for which the oldest write has waited.
    func delay(at now: Int64) -> Int64 { writes.first.map { now - $0.since } ?? 0 }

    func isStored(_ sequence: UInt64, of kind: MessageKind) -> Bool { sequence < storedBounds[kind, default: 0] }

    mutating func begin(bounds: [MessageKind: UInt64]?, at now: Int64) {
        writes.append(Write(since: now, bounds: bounds))
    }

    /// Holds an output back if the disk lacks something that it depends on.
    /// - Returns: false if it may be sent now.
    mutating func hold(_ output: Output) -> Bool {
        let index: Int?
        switch output {
        // A repeated request writes nothing, but the write for the first one may still be open.
        case .signature: index = writes.indices.last
        case .message(let own):
            let (kind, sequence) = (own.message.kind, own.message.sequence)
            guard !isStored(sequence, of: kind) else { return false }
            index = writes.firstIndex { sequence < $0.bounds?[kind] ?? 0 }
        }
        guard let index else { return false }
        writes[index].outputs.append(output)
        return true
    }

    /// Ends the oldest write, and returns what has waited for it.
    mutating func finish() -> [Output] {
        guard !writes.isEmpty else { return [] }
        let write = writes.removeFirst()
        storedBounds = write.bounds ?? storedBounds
        return write.outputs
    }
}

// Stores sequence numbers and votes before they are sent, while everything else goes on.
extension GossipMachine {
    public static let diskBusy = Problem(503, "disk-busy", "gossip waits for this device's disk: try again later")

    /// - Parameter write: an effect that persists.
    mutating func persist(_ write: GossipEffect, now: Int64) {
        var bounds: [MessageKind: UInt64]?
        if case .persistSequences = write { bounds = sequences.bounds }
        writes.begin(bounds: bounds, at: now)
        effects.append(write)
    }

    /// Stores numbers ahead for the two kinds that tell the site how this device is, also while its disk stalls.
    mutating func reserveSequences(now: Int64) {
        for kind in [MessageKind.report, .transaction] { sequences.reserve(kind) }
        persist(.persistSequences(sequences.stored), now: now)
    }

    mutating func sendOnceStored(_ output: PendingWrites.Output, now: Int64) {
        if !writes.hold(output) { release(output, now: now) }
    }

    mutating func finishWrite(now: Int64) {
        for output in writes.finish() { release(output, now: now) }
    }

    private mutating func release(_ output: PendingWrites.Output, now: Int64) {
        switch output {
        case .message(let own) where isHeld:
            if let request = own.request { answer(request, Self.held) }
        case .signature(_, _, let request) where isHeld: answer(request, Self.held)
        case .message(let own): send(own, now: now)
        case .signature(let what, let signature, let request): send(signature, of: what, request)
        }
    }
}
