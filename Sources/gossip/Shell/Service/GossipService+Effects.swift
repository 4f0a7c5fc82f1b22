import Contracts
import GossipCore
import Runtime

// Performs the core's effects. Storage is written at once. Requests to peers end as an event.
extension GossipService {
    /// - Throws: errors of the disk. They end the process, because gossip must not sign what it can't store.
    func perform(_ effect: GossipEffect) async throws {
        switch effect {
        case .persistSequences(let bytes): try await blocking { [store] in try store.sequences.write(bytes) }
        case .persistLedger(let bytes, let isDurable):
            try await blocking { [store] in try store.ledger.write(bytes, isDurable: isDurable) }
        case .persistKeyGuard(let bytes, let isDurable):
            try await blocking { [store] in try store.keyGuard.write(bytes, isDurable: isDurable) }
        case .send, .notify, .ask, .identify, .askPeers: sendRequest(effect)
        case .deliver(let line): readers.send(line)
        case .answer(let number, let answer): requests.resolve(number, answer)
        case .setTimer(let timer, let delay):
            timers.arm(timer, after: .milliseconds(delay)) { [loop] in loop.post(.timer(timer)) }
        case .count(let what, let amount): metrics.count(what, amount)
        case .connected(let count): metrics.connected(count)
        case .pooled(let count): metrics.pooled(count)
        case .log(let level, let text): log.log(level, text)
        }
    }

    private func sendRequest(_ effect: GossipEffect) {
        let (loop, peers) = (loop, peers)
        switch effect {
        case .send(let ticket, let batch, let address):
            peers.send(.deliver(batch), to: ticket.peer, at: address) { outcome in
                switch outcome {
                case .done: loop.post(.sent(ticket))
                case .failed(let reason): loop.post(.failed(ticket, reason: reason))
                case .refused(let reason): loop.post(.refused(ticket, reason: reason))
                }
            }
        case .notify(let peer, let batch, let address): peers.notify(batch, to: peer, at: address)
        case .ask(let ticket, let question, let address):
            peers.send(.need(question), to: ticket.peer, at: address) { outcome in
                switch outcome {
                case .done(.needed(let needed), let roundTrip):
                    loop.post(.answered(ticket, needed: needed, roundTrip: roundTrip))
                case .done: loop.post(.refused(ticket, reason: Self.unexpectedReply))
                case .failed(let reason): loop.post(.failed(ticket, reason: reason))
                case .refused(let reason): loop.post(.refused(ticket, reason: reason))
                }
            }
        case .askPeers(let peer, let address):
            peers.send(.peers, to: peer, at: address) { outcome in
                switch outcome {
                case .done(.peers(let hints), let roundTrip):
                    loop.post(.peersLearned(from: peer, hints, roundTrip: roundTrip))
                case .done: loop.post(.peersNotLearned(from: peer, reason: Self.unexpectedReply))
                case .failed(let reason), .refused(let reason):
                    loop.post(.peersNotLearned(from: peer, reason: reason))
                }
            }
        case .identify(let address):
            Task {
                let own = await loop.read { $0.info }
                switch await peers.identify(address, own: own) {
                case .done(let info, let roundTrip):
                    loop.post(.identified(address: address, info, roundTrip: roundTrip))
                case .failed(let reason), .refused(let reason):
                    loop.post(.unidentified(address: address, reason: reason))
                }
            }
        default: break
        }
    }

    private static let unexpectedReply = "the peer's reply doesn't fit the request"
}
