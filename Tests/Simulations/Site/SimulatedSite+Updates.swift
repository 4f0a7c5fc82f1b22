import Contracts
import PlannerCore

/// Some sites are upgraded while they run. The first release has founded them, and some members begin with that
/// version or with the last one.
extension SimulatedSite {
    func scheduleUpdates() {
        let founders = devices.filter(\.isFounder)
        guard hasUpdates, let last = founders.randomElement(at: time.draw(0...1_000)) else { return }
        let others = founders.filter { $0 !== last && time.chance(perMille: 600) }
        let earlier = time.chance(perMille: 500) ? SiteFormat.first : SiteFormat.oldestPeer
        found(by: founders, with: parameters.ofFirstRelease, format: nil)
        for device in others + [last] { device.newestFormat = earlier }
        for device in others { install(SiteFormat.newest, on: device, at: time.draw(2_000...9_000)) }
        if let device = others.first {
            // The new version is taken back, and installed again.
            time.after(9_500) { [self] in
                // That is possible only while the last one is a member, which holds the format back.
                let hasGone = devices.contains { $0.planner.machine?.state.map { $0.nodes[last.id] == nil } ?? false }
                if !hasGone { install(earlier, on: device, at: 0) }
            }
            install(SiteFormat.newest, on: device, at: time.draw(10_000...20_000))
        }
        // The site has its new format as soon as this one has followed. Then there is no way back.
        install(SiteFormat.newest, on: last, at: 20_000)
        if parameters.isQuiet { time.after(20_000) { [self] in makeQuiet(nextOrder()) } }
    }

    /// Stores a genesis with all signatures on the founders' disks.
    ///
    /// - Parameter format: see ``Genesis/format``.
    @discardableResult
    func found(by founders: [SimulatedDevice], with parameters: SiteParameters, format: UInt32?) -> [UInt8] {
        let members = founders.map { Member(id: $0.id, name: $0.name, vrf: $0.key.vrf.publicKey) }
        var genesis = Genesis(
            site: name, operatorKey: Self.operatorKey.publicKey, parameters: parameters, members: members)
        genesis.format = format
        var record = FoundingRecord(genesis: genesis)
        let bytes = genesis.signedBytes
        for device in founders { _ = record.add(device.key.sign(bytes), of: device.id) }
        let (stored, storedFormat) = (record.encoded, genesis.encodedFormat)
        for device in founders { (device.disk.genesis, device.disk.format) = (stored, storedFormat) }
        return stored
    }

    /// The operator changes the parameters as soon as the site's format allows it.
    private func makeQuiet(_ sequence: UInt64) {
        guard let state = checker.chain?.state, SiteFormat.supports(.quietClusters, in: state.format) else {
            return time.after(1_000) { [self] in makeQuiet(sequence) }
        }
        guard !state.parameters.isQuiet, state.scheduled == nil else { return }
        randomDevice().planner.order(.configure(parameters, from: state.height + 4), sequence) { [self] _ in
            time.after(1_000) { [self] in makeQuiet(nextOrder()) }
        }
    }

    /// Replaces all services of a device.
    private func install(_ format: UInt32, on device: SimulatedDevice, at start: Int64) {
        time.after(start) { [self] in
            log(device, "gets a version of Poise that reads up to format \(format)")
            device.newestFormat = format
            for service in Service.allCases where device.isOn {
                device.restart(service, after: time.draw(50...1_500))
            }
        }
    }
}

extension SiteParameters {
    /// These parameters without those that version 0.1 didn't have.
    var ofFirstRelease: SiteParameters {
        SiteParameters(
            strategy: strategy == Self.headroomStrategy ? SiteParameters().strategy : strategy, quorum: quorum,
            blockInterval: blockInterval, idleInterval: idleInterval, absentAfter: absentAfter,
            moveDeadline: moveDeadline, declaredDemand: declaredDemand, margin: margin, coolDown: coolDown)
    }
}

extension [SimulatedDevice] {
    fileprivate func randomElement(at number: Int64) -> SimulatedDevice? { isEmpty ? nil : self[Int(number) % count] }
}
