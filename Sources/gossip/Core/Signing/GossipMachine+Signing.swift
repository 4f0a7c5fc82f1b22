import Contracts
import Machine

// Signatures and VRF proofs for the chain.
extension GossipMachine {
    /// Signs for the chain. A vote is also sent to all nodes, so that it needs no second request.
    mutating func sign(_ what: SigningRequest, _ request: RequestID, now: Int64) {
        do throws(Problem) {
            let storing = try ledger.admit(
                what, signer: key.nodeID, site: configuration.site, operatorKey: configuration.operatorKey)
            if storing != .none {
                persist(.persistLedger(ledger.encoded, isDurable: storing == .durable), now: now)
            }
        } catch {
            effects.append(.count(.signingRefused(what.purpose), 1))
            answer(request, error)
            return
        }
        sendOnceStored(.signature(what, key.sign(what.bytes.bytes), request), now: now)
    }

    /// - Precondition: the ledger on the disk has the request.
    mutating func send(_ signature: Signature, of what: SigningRequest, _ request: RequestID) {
        effects.append(.count(.signed(what.purpose), 1))
        if what.purpose == .vote {
            sendOwn(SignedMessage(vote: what.bytes.bytes, voter: key.nodeID, signature: signature))
        }
        effects.append(.answer(request, .signed(SigningResponse(signer: key.nodeID, signature: signature))))
    }

    /// Makes a VRF proof. It needs no ledger, because the same input always has the same output.
    mutating func draw(_ what: VRFRequest, _ request: RequestID) {
        let input = what.input.bytes
        do {
            guard input.count <= VRFRequest.limit else {
                throw ByteCodingError.tooLong(what: "the VRF input", count: input.count, limit: VRFRequest.limit)
            }
            _ = try VRFInput(encoded: input)
        } catch {
            effects.append(.count(.drawRefused, 1))
            answer(request, Problem(400, "invalid-vrf-input", "the bytes are not a VRF input: \(error)"))
            return
        }
        effects.append(.count(.drawn, 1))
        effects.append(
            .answer(request, .drawn(VRFResponse(key: key.vrf.publicKey, proof: key.vrf.prove(input)))))
    }

    /// Sends this node's vote to all.
    private mutating func sendOwn(_ vote: SignedMessage) {
        seen.insert(vote.signature)
        effects.append(.count(.published(.vote), 1))
        deliver(vote)
        // The vote of a device outside the committee is only for its neighbours to remember.
        if neighbourhood?.isVoter == false { sendToNeighbours(vote) } else { flood(vote, except: nil) }
    }
}
