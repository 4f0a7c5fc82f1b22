import Contracts

/// Some sites are updated while they run: members begin with an earlier version of Poise, which reads only the first format.
extension SimulatedSite {
    func scheduleUpdates() {
        let founders = devices.filter(\.isFounder)
        guard hasUpdates, let last = founders.randomElement(at: time.draw(0...1_000)) else { return }
        let others = founders.filter { $0 !== last && time.chance(perMille: 600) }
        for device in others + [last] { device.newestFormat = SiteFormat.first }
        for device in others { install(SiteFormat.newest, on: device, at: time.draw(2_000...9_000)) }
        if let device = others.first {
            // The new version is taken back, and installed again.
            time.after(9_500) { [self] in
                // That is possible only while the last one is a member, which holds the format back.
                let hasGone = devices.contains { $0.planner.machine?.state.map { $0.nodes[last.id] == nil } ?? false }
                if !hasGone { install(SiteFormat.first, on: device, at: 0) }
            }
            install(SiteFormat.newest, on: device, at: time.draw(10_000...20_000))
        }
        // The site has its new format as soon as this one has followed. Then there is no way back.
        install(SiteFormat.newest, on: last, at: 20_000)
        if parameters.isQuiet { time.after(20_000) { [self] in makeQuiet(nextOrder()) } }
    }

    /// The operator changes the parameters as soon as the site's format allows it.
    private func makeQuiet(_ sequence: UInt64) {
        guard let state = checker.chain?.state, state.format >= 3 else {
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

extension [SimulatedDevice] {
    fileprivate func randomElement(at number: Int64) -> SimulatedDevice? { isEmpty ? nil : self[Int(number) % count] }
}
