import PlannerCore

/// The operator moves an app by hand, and drains a device for some seconds.
extension SimulatedSite {
    func scheduleMaintenance() {
        guard time.chance(perMille: 250) else { return }
        for _ in 0..<2 { time.after(time.draw(3_000...10_000)) { [self] in moveAnApp() } }
        let device = devices[Int(time.draw(0...setup.founders - 1))]
        time.after(time.draw(3_000...6_000)) { [self] in
            let other = randomDevice()
            log(other, "gets the operator's order to drain \(device.name)")
            other.planner.order(.drain(device.id), nextOrder()) { _ in }
        }
        time.after(10_000) { [self] in undrain(device) }
    }

    /// To a device by name, or to the best one. The order may come too late or be refused.
    func moveAnApp() {
        guard let app = workload.names.randomElement(at: time.draw(0...1_000)) else { return }
        let (planner, target) = (randomDevice(), time.chance(perMille: 500) ? randomDevice() : nil)
        log(planner, "gets the operator's order to move \(app) to \(target?.name ?? "the best device")")
        planner.planner.order(.move(app: app, to: target?.id), nextOrder()) { _ in }
    }

    /// Repeats the order, as the one to drain may reach the chain after it.
    private func undrain(_ device: SimulatedDevice) {
        if checker.chain?.state.nodes[device.id]?.isDrained == true {
            randomDevice().planner.order(.undrain(device.id), nextOrder()) { _ in }
        }
        time.after(1_000) { [self] in undrain(device) }
    }
}

extension [String] {
    fileprivate func randomElement(at number: Int64) -> String? { isEmpty ? nil : self[Int(number) % count] }
}
