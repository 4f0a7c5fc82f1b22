import Contracts
import Glibc
import GossipCore
import Runtime

// Performs the core's effects. Writes and requests to peers end as an event.
extension GossipService {
    /// Time for the report that tells the site of a failed disk.
    private static let lastReportTime = Duration.seconds(2)

    func perform(_ effect: GossipEffect) {
        switch effect {
        case .persistSequences, .persistLedger, .persistKeyGuard: writes.continuation.yield(effect)
        case .send, .notify, .ask, .identify, .askPeers: sendRequest(effect)
        case .deliver(let line): readers.send(line)
        case .heartbeat(let heartbeat): heartbeats.publish(heartbeat)
        case .answer(let number, let answer): requests.resolve(number, answer)
        case .setTimer(let timer, let delay):
            timers.arm(timer, after: .milliseconds(delay)) { [loop, disk] in
                if timer == .report, let stall = disk?.stall(now: MonotonicClock.nowMilliseconds()) {
                    loop.post(.diskStalled(stall))
                }
                loop.post(.timer(timer))
            }
        case .count(let what, let amount): metrics.count(what, amount)
        case .connected(let count): metrics.connected(count)
        case .pooled(let count): metrics.pooled(count)
        case .log(let level, let text): log.log(level, text)
        }
    }

    /// Performs the writes in their order, until the task is cancelled.
    ///
    /// - Throws: errors of the disk. They end the process, because gossip must not sign what it can't store.
    func performWrites() async throws {
        for await effect in writes.stream {
            do {
                try await FullDisk.shared.retry { try await blocking { [self] in try write(effect) } }
            } catch let error as FileError where [EROFS, EIO].contains(error.code) {
                loop.post(.diskFailed)
                try await Task.sleep(for: Self.lastReportTime)
                throw error
            }
            loop.post(.stored)
        }
    }

    private func write(_ effect: GossipEffect) throws {
        switch effect {
        case .persistSequences(let bytes): try store.sequences.write(bytes)
        case .persistLedger(let bytes, let isDurable): try store.ledger.write(bytes, isDurable: isDurable)
        case .persistKeyGuard(let bytes, let isDurable): try store.keyGuard.write(bytes, isDurable: isDurable)
        default: break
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
