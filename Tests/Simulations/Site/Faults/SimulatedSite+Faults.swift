import Contracts

extension SimulatedSite {
    var hasDamagedFiles: Bool { options.faults == .damagedFiles }

    func begin(_ fault: FaultPlan.Fault) {
        log(nil, "\(fault)")
        func atEnd(_ action: @escaping () -> Void) { time.after(fault.duration, action) }
        switch fault.kind {
        case .kill(let service, let number): devices[number].restart(service, after: fault.duration)
        case .powerCut(let number): cutPower(of: devices[number], for: fault.duration)
        case .damage(let files, let number):
            cutPower(of: devices[number], for: fault.duration)
            for file in files { devices[number].disk.lose(file) }
            checker.recordPowerCut(of: devices[number])
        case .partition(let groups):
            for source in groups.indices {
                for target in groups.indices where groups[source] != groups[target] {
                    network.cut(from: source, to: target)
                    atEnd { [self] in network.restore(from: source, to: target) }
                }
            }
        case .oneWayCut(let source, let target):
            network.cut(from: source, to: target)
            atEnd { [self] in network.restore(from: source, to: target) }
        case .badNetwork(let conditions):
            let number = network.beginFault(conditions)
            atEnd { [self] in network.endFault(number) }
        case .stall(let service, let number): devices[number][service].stall(for: min(fault.duration, 4_000))
        case .stalledDisk(let number): devices[number].stallDisk(for: fault.duration)
        case .docker(let failure, let number):
            let docker = devices[number].docker
            docker.begin(failure)
            atEnd { docker.end(failure) }
        case .slowDevice(let delay, let number):
            devices[number].slowness = delay
            atEnd { [self] in devices[number].slowness = 0 }
        case .wallClock(let number, let change): devices[number].wallClockError += change
        }
    }

    func cutPower(of device: SimulatedDevice, for duration: Int64) {
        checker.allowMemoryLoss(on: device)
        device.switchOff()
        time.after(duration) { device.switchOn() }
    }

    /// Ends a process between two effects of a step, or cuts its device's power there.
    func crash(_ device: SimulatedDevice, _ service: Service) {
        crash(device, service, withPower: time.chance(perMille: 200))
    }

    func crash(_ device: SimulatedDevice, _ service: Service, withPower: Bool) {
        if withPower {
            log(device, "loses its power during a step of \(service.rawValue)")
            cutPower(of: device, for: time.draw(50...1_500))
        } else {
            log(device, "\(service.rawValue) dies during a step")
            device.restart(service, after: time.draw(50...1_500))
        }
    }

    /// Lets the programs of all apps fail.
    func endPrograms() {
        for device in devices {
            checker.allowMemoryLoss(on: device)
            for container in device.docker.containers() { device.docker.crash(container.app) }
        }
    }

    /// May begin a fault at one of the two devices of a handoff.
    func maybeDisturbHandoff(from source: SimulatedDevice, to target: NodeID) {
        guard time.chance(perMille: handoffFaultRate), let target = devices.first(where: { $0.id == target }) else {
            return
        }
        let device = time.chance(perMille: 500) ? source : target
        let kind: FaultPlan.Fault.Kind =
            switch time.draw(0...9) {
            case ..<4: .kill(.migrator, device: device.number)
            case ..<6: .kill(Service.allCases[Int(time.draw(1...3))], device: device.number)
            case ..<7: .powerCut(device: device.number)
            default: .partition(devices.map { $0 === device ? 1 : 0 })
            }
        let fault = FaultPlan.Fault(
            start: time.now + time.draw(0...700), duration: time.draw(100...8_000), kind: kind)
        handoffFaultsEnd = max(handoffFaultsEnd, fault.start + fault.duration)
        time.after(fault.start - time.now) { [self] in begin(fault) }
    }
}
