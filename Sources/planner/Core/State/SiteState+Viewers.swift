import Contracts

/// Who may see the site and act for the operator, and what the operator was told.
extension SiteState {
    /// - Throws: ``Refusal`` for a viewer that changes nothing, or that may stay for too long.
    func check(_ viewer: Viewer, at time: Int64) throws(Refusal) {
        let known = viewers.first { $0.id == viewer.id }
        guard viewer.expires > time else {
            guard known != nil else { throw Refusal(.unknownViewer, viewer.name) }
            return
        }
        guard viewer.expires - time <= Viewer.longestTime else {
            throw Refusal(.badParameters, "\(viewer.name) may see the cluster for a year at most")
        }
        guard known != viewer else { throw Refusal(.replayedMessage, "\(viewer.name) may see the cluster already") }
        guard known != nil || viewers.count < Viewer.limit else {
            throw Refusal(
                .tooManyViewers, "\(Viewer.limit) browsers and programs may see the cluster: remove one first")
        }
    }

    mutating func admit(_ viewer: Viewer, at time: Int64) { viewers.replace(by: viewer, \.id, at: time) }

    mutating func delegate(_ delegation: Delegation, at time: Int64) {
        delegations.replace(by: delegation, \.key, at: time)
    }

    /// Whether an order is signed with the operator's key, or with one that may give it.
    func mayOrder(_ signed: SignedOrder) -> Bool {
        let bytes = signed.order.signedBytes
        if isOperators(signed.signature, of: bytes) { return true }
        guard let action = signed.order.delegable else { return false }
        return delegations.contains {
            $0.actions.contains(action) && $0.key.verifies(signed.signature, of: bytes)
        }
    }

    /// - Throws: ``Refusal`` if another device has told the same.
    func check(_ new: Notices) throws(Refusal) {
        let hasEffect = new.all.contains { notice in notice.isOver == notices.contains(notice.id) }
        guard hasEffect else { throw Refusal(.replayedMessage, "the operator knows it") }
        guard notices.count + new.all.count <= Notice.limit else {
            throw Refusal(.tooManyMessages, "at most \(Notice.limit) notices are kept")
        }
    }

    mutating func add(_ new: Notices) {
        for notice in new.all {
            notices.removeAll { $0 == notice.id }
            if !notice.isOver { notices.append(notice.id) }
        }
        notices.sort { $0.utf8.lexicographicallyPrecedes($1.utf8) }
    }

    /// Forgets those whose time is over.
    mutating func settleViewers(at time: Int64) {
        if viewers.contains(where: { $0.expires <= time }) { viewers.removeAll { $0.expires <= time } }
        if delegations.contains(where: { $0.expires <= time }) { delegations.removeAll { $0.expires <= time } }
    }
}

/// A right that ends by itself.
private protocol Expiring { var expires: Int64 { get } }

extension Viewer: Expiring {}
extension Delegation: Expiring {}

extension Array where Element: Expiring {
    /// Replaces the entry with the same key. One that is over only removes it.
    fileprivate mutating func replace<Key: Comparable>(by new: Element, _ key: KeyPath<Element, Key>, at time: Int64) {
        removeAll { $0[keyPath: key] == new[keyPath: key] }
        if new.expires > time { append(new) }
        sort { $0[keyPath: key] < $1[keyPath: key] }
    }
}
