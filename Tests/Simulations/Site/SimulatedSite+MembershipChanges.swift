import Contracts
import Identity
import PlannerCore

extension SimulatedSite {
    func scheduleMembershipChanges() {
        let changes = setup.membershipChanges
        if let invitationTime = changes.invitationTime {
            time.after(invitationTime) { [self] in invite(devices[setup.founders]) }
        }
        if let departure = changes.departure {
            time.after(departure.time) { [self] in remove(devices[departure.device], departure.kind) }
        }
    }

    /// Waits until there is a chain, then switches the device on with an invitation.
    private func invite(_ device: SimulatedDevice) {
        let seed = [UInt8](repeating: 2, count: SigningKey.seedCount)
        guard let state = checker.chain?.state,
            let token = invitation(after: state, to: device.name, seed: seed, validFor: 600_000)
        else { return time.after(500) { [self] in invite(device) } }
        log(device, "is invited after block \(state.height)")
        device.invitation = token
        checker.authorized.add(token.invitation, for: device.id)
        device.switchOn()
    }

    /// An invitation that the operator has signed.
    ///
    /// - Parameters:
    ///   - seed: of the key that the invited device proves to have.
    ///   - validFor: milliseconds.
    ///   - change: what is wrong with it.
    func invitation(
        after state: SiteState, to name: String, seed: [UInt8], validFor: Int64,
        _ change: (inout Invitation) -> Void = { _ in }
    ) -> InvitationToken? {
        guard let key = SigningKey(seed: seed) else { return nil }
        var invitation = Invitation(
            genesis: state.genesis, site: self.name, height: state.height, head: state.head,
            members: .members(state.members), name: name, expires: state.time + validFor, key: key.publicKey)
        change(&invitation)
        return InvitationToken(
            invitation: invitation, signature: Self.operatorKey.sign(invitation.signedBytes), seed: seed,
            members: state.memberIDs)
    }

    /// Repeats the request until the chain has it. Waits until the site can do without the device.
    private func remove(_ device: SimulatedDevice, _ kind: MembershipChanges.Departure.Kind) {
        func tryAgain(after delay: Int64) { time.after(delay) { [self] in remove(device, kind) } }
        guard let state = checker.chain?.state else { return tryAgain(after: 500) }
        guard let record = state.nodes[device.id] else { return }
        guard record.leaveDeadline == nil else { return tryAgain(after: 1_000) }
        guard canRemove(device, state) else { return tryAgain(after: 500) }
        switch kind {
        case .leave:
            log(device, "asks to leave")
            checker.authorized.addLeave(of: device.id)
            device.planner.leave { _ in tryAgain(after: 1_000) }
        case .dismissal:
            let other = randomDevice()
            log(other, "gets the operator's order to dismiss \(device.name)")
            other.planner.order(.dismiss(device.id), nextOrder()) { _ in tryAgain(after: 1_000) }
        }
    }

    private func canRemove(_ device: SimulatedDevice, _ state: SiteState) -> Bool {
        guard devices.dropFirst(setup.founders).allSatisfy({ state.nodes[$0.id] != nil }) else { return false }
        let liars = setup.liars.count { devices[$0] !== device && state.nodes[devices[$0].id] != nil }
        let remaining = state.members.count - 1
        return remaining > 0 && liars <= SiteSetup.toleratedLiars(devices: remaining, rule: setup.rule)
    }
}
