import Contracts
import PlannerCore

extension Liar {
    /// What a member gets that lacks blocks.
    enum FalseHistory: CaseIterable {
        case nothing, rubbish
        /// Pieces of a snapshot with a wrong byte.
        case wrongPieces
        /// A snapshot whose state is not the one that members have signed.
        case forgedState
        /// Always the first of many pieces, each time of a newer snapshot.
        case endlessSnapshots
    }

    /// Sends something in place of blocks or of a piece of a snapshot.
    ///
    /// - Returns: true, as planner's own message must not be sent.
    func sendFalseHistory(in publication: PublishRequest) -> Bool {
        let receivers = otherDevices.filter { $0.id == publication.to }
        func send(_ piece: SnapshotPiece?) {
            if let piece { self.send(.snapshot, SnapshotMessage.piece(piece).encoded, to: receivers) }
        }
        let snapshot = device.disk.snapshot
        switch falseHistory {
        case .nothing: break
        case .rubbish: self.send(publication.kind, [1, 2, 3], to: receivers)
        case .wrongPieces:
            var piece = snapshot?.piece(0)
            piece?.bytes[0] ^= 1
            send(piece)
        case .forgedState:
            guard var forged = snapshot.flatMap({ try? CertifiedSnapshot(encoded: $0.bytes) }) else { break }
            forged.state[forged.state.count - 1] ^= 1
            send(StoredSnapshot(forged).piece(0))
        case .endlessSnapshots:
            let bytes = [UInt8](repeating: 0, count: SnapshotPiece.byteLimit)
            send(
                SnapshotPiece(
                    height: UInt64(time.now) + 1_000, digest: Digest(of: bytes, domain: "\(time.now)"),
                    size: UInt32(CertifiedSnapshot.sizeLimit), index: 0, bytes: bytes))
        }
        log("sends \(falseHistory) to \(receivers.names)")
        return true
    }
}
