import Contracts
import Runtime
import YAML

/// The container's privileges, limits and place.
extension ComposeService {
    mutating func capabilities(_ entry: YAMLNode.Entry) -> [String] {
        section.texts(entry.value, entry.key).map { name in
            let name = name.uppercased()
            return name.hasPrefix("CAP_") ? String(name.dropFirst(4)) : name
        }
    }

    /// `nofile: 1024`, or `nofile: {soft: 1024, hard: 2048}`
    mutating func limits(_ node: YAMLNode) {
        for entry in section.map(node, "ulimits") {
            var (soft, hard) = ("", "")
            if case .map = entry.value.content {
                for option in section.settings(entry.value, entry.key) {
                    let number = section.text(option.value, option.key) ?? ""
                    switch option.key {
                    case "soft": soft = number
                    case "hard": hard = number
                    default: section.leaveOut(option, in: "ulimits.")
                    }
                }
            } else {
                soft = section.text(entry.value, entry.key) ?? ""
            }
            if hard.isEmpty { hard = soft }
            guard Int64(soft) != nil, Int64(hard) != nil else {
                section.addError(entry.line, "the limit `\(entry.key)` is no number", "write it as `nofile: 1024`")
                continue
            }
            app.options.limits[entry.key] = "\(soft):\(hard)"
        }
    }

    /// `/dev/x:/dev/y:rw`, or the same as a map. Only the map can name a device whose path has a colon.
    mutating func devices(_ node: YAMLNode) {
        for entry in section.list(node, "devices") {
            var device = DeviceMapping(source: "", target: nil)
            if case .map = entry.content {
                for option in section.settings(entry, "an entry of devices") {
                    let text = section.text(option.value, option.key) ?? ""
                    switch option.key {
                    case "source": (device.source, device.target) = (text, device.target.isEmpty ? text : device.target)
                    case "target": device.target = text
                    case "permissions": device.permissions = text
                    default:
                        section.addUnsupportedKey(
                            option, supported: ["source", "target", "permissions"], in: "devices.")
                    }
                }
                section.check(entry.line) { () throws(InputError) in try AppPlacement.add(device, device.source, &app) }
            } else if let text = section.text(entry, "an entry of devices") {
                section.check(entry.line) { () throws(InputError) in try AppPlacement.addDevice(text, &app) }
            }
        }
    }

    mutating func deploy(_ node: YAMLNode) {
        for entry in section.settings(node, "deploy") {
            switch entry.key {
            case "resources":
                for limits in section.settings(entry.value, "deploy.resources") {
                    switch limits.key {
                    case "limits": resourceLimits(limits.value)
                    case "reservations": reservations(limits.value)
                    default: section.addUnsupportedKey(limits, supported: ["limits"], in: "deploy.resources.")
                    }
                }
            case "placement": placement(entry.value)
            case "restart_policy": restartPolicy = entry.value
            case "replicas": readReplicas(entry.value)
            case "mode": mode(entry.value)
            case "update_config": updateOrder(entry.value)
            default: section.addUnsupportedKey(entry, supported: ["placement", "resources"], in: "deploy.")
            }
        }
    }

    private mutating func placement(_ node: YAMLNode) {
        for option in section.settings(node, "deploy.placement") {
            switch option.key {
            case "constraints": constraints(option.value)
            case "max_replicas_per_node": app.options.replicaRules.perNode = count(option) ?? 0
            default: section.addUnsupportedKey(option, supported: ["constraints"], in: "deploy.placement.")
            }
        }
    }

    private mutating func count(_ entry: YAMLNode.Entry) -> Int? {
        section.value(entry.value, entry.key) { text throws(InputError) in
            if let number = Int64(text), ReplicaRules.countRange.contains(number) { return Int(number) }
            throw InputError("`\(entry.key)` is `\(text.prefix(40))`", "write a number of replicas, or 0 for no limit")
        }
    }

    mutating func readReplicas(_ node: YAMLNode) {
        replicas =
            section.value(node, "the number of replicas") { text throws(InputError) in
                guard let number = Int(text), 0...ComposeFile.appLimit ~= number else {
                    throw InputError(
                        "`\(text.prefix(80))` is no number of replicas", "write 0 to \(ComposeFile.appLimit)")
                }
                return number
            } ?? replicas
    }

    private mutating func constraints(_ node: YAMLNode) {
        for entry in section.list(node, "deploy.placement.constraints") {
            guard let text = section.text(entry, "an entry of deploy.placement.constraints") else { continue }
            if text.hasPrefix("node.role") {
                section.addWarning(entry.line, "the constraint `\(text.prefix(40))` is left out", "all nodes are equal")
                continue
            }
            section.check(entry.line) { () throws(InputError) in try AppPlacement.addConstraint(text, &app) }
        }
    }

    private mutating func mode(_ node: YAMLNode) {
        switch node.text {
        case "replicated", nil: break
        case "global": app.options.global = GlobalService(service: app.service)
        case let mode?:
            section.addError(
                node.line, "`deploy.mode` is `\(mode.prefix(40))`",
                "there are `replicated` and `global`. An app with `restart: no` runs once, like a job")
        }
    }

    /// Each device has its own app of a global service, so none moves or needs a copy.
    mutating func completeGlobal(_ line: Int) {
        if replicas != 1 {
            section.addError(line, "a global service has replicas", "remove them, or `mode: global`")
        }
        if app.protection != nil {
            section.addWarning(line, "`poise.protect` is left out", "the app of a global service stays on its device")
        }
        (app.move, app.publishing, app.protection, replicas) = (.never, .host, nil, 1)
        app.labels[Protection.label] = "off"
        app.aliases.append(app.service)
    }

    mutating func restart(_ node: YAMLNode) {
        guard !node.isEmpty, let text = section.text(node, "restart") else { return }
        section.check(node.line) { () throws(InputError) in try AppFields.setRestart(text, of: &app) }
    }

    mutating func readRestartPolicy(_ node: YAMLNode) {
        guard !node.isEmpty else { return }
        var limits = RestartLimits()
        // As in a swarm, unless `restart` says more.
        if app.restart == .never { app.restart = .always }
        for entry in section.settings(node, "deploy.restart_policy") {
            switch entry.key {
            case "condition": app.restart = section.value(entry.value, entry.key, AppFields.condition) ?? app.restart
            case "max_attempts": limits.attempts = section.value(entry.value, entry.key, AppFields.attempts) ?? 0
            case "delay": limits.delay = section.value(entry.value, entry.key, ComposeQuantities.milliseconds) ?? 0
            case "window": limits.window = section.value(entry.value, entry.key, ComposeQuantities.milliseconds) ?? 0
            default: section.leaveOut(entry, in: "deploy.restart_policy.")
            }
        }
        app.options.restartLimits = limits == RestartLimits() && app.restart != .never ? nil : limits
    }

    mutating func stopTime(_ entry: YAMLNode.Entry) {
        guard !entry.value.isEmpty, let time = section.value(entry.value, entry.key, ComposeQuantities.milliseconds)
        else { return }
        app.options.stopTime = min(3_600, (time + 999) / 1_000)
        guard time == 0 || time > 3_600_000 else { return }
        section.addWarning(
            entry.line, "`stop_grace_period` is not between 1s and 1h",
            "the app gets \(time == 0 ? "ten seconds" : "an hour") to stop")
    }

    /// Those that are part of Docker.
    private static let loggingDrivers: Set<String> = [
        "", "awslogs", "fluentd", "gcplogs", "gelf", "journald", "json-file", "local", "none", "splunk", "syslog",
    ]

    mutating func logging(_ node: YAMLNode) {
        var logging = AppLogging(driver: "")
        for entry in section.settings(node, "logging") where !entry.value.isEmpty {
            switch entry.key {
            case "driver": logging.driver = section.text(entry.value, "the logging driver") ?? ""
            case "options":
                for pair in section.pairs(entry.value, "logging.options") { logging.options[pair.key] = pair.value }
            default: section.leaveOut(entry, in: "logging.")
            }
        }
        guard logging.driver.utf8.count <= 255, logging.options.count <= AppLogging.optionLimit else {
            return section.addError(
                node.line, "`logging` is too long",
                "write a driver's name, and at most \(AppLogging.optionLimit) options")
        }
        if !Self.loggingDrivers.contains(logging.driver) {
            section.addWarning(
                node.line, "the logging driver `\(logging.driver.prefix(80))` is no part of Docker",
                "the app starts only on devices that have this plugin: `docker plugin install`")
        }
        app.options.logging = logging == AppLogging(driver: "") ? nil : logging
    }

    private mutating func updateOrder(_ node: YAMLNode) {
        for option in section.settings(node, "deploy.update_config") {
            switch (option.key, option.value.text.flatMap(UpdateOrder.init)) {
            case ("order", let order?): app.labels[UpdateOrder.label] = order.rawValue
            case ("parallelism", _): app.options.replicaRules.parallelism = count(option) ?? 1
            case ("delay", _):
                let delay = section.value(option.value, option.key, ComposeQuantities.milliseconds) ?? 0
                app.options.replicaRules.delay = Int(min(delay, ReplicaRules.delayRange.upperBound))
            default: section.leaveOut(option, in: "deploy.update_config.")
            }
        }
    }

    private mutating func resourceLimits(_ node: YAMLNode) {
        for limit in section.settings(node, "deploy.resources.limits") {
            switch limit.key {
            case "cpus": cpuLimit(limit.value)
            case "memory": memoryLimit(limit.value)
            default:
                section.addUnsupportedKey(limit, supported: ["cpus", "memory"], in: "deploy.resources.limits.")
            }
        }
    }

    private mutating func reservations(_ node: YAMLNode) {
        for entry in section.settings(node, "deploy.resources.reservations") {
            switch entry.key {
            case "cpus":
                app.options.requests.cpuMillicores =
                    limit(entry.value, "CPU reservation", nil, ComposeQuantities.millicores) ?? 0
            case "memory": memoryReservation(entry.value)
            default: section.leaveOut(entry, in: "deploy.resources.reservations.")
            }
        }
    }

    mutating func memoryReservation(_ node: YAMLNode) {
        let known = app.options.requests.memoryBytes
        app.options.requests.memoryBytes = limit(node, "memory reservation", known, ComposeQuantities.bytes) ?? 0
    }

    mutating func cpuLimit(_ node: YAMLNode) {
        app.cpuMillicores = limit(node, "CPU limit", app.cpuMillicores, ComposeQuantities.millicores)
    }

    mutating func memoryLimit(_ node: YAMLNode) {
        app.memoryBytes = limit(node, "memory limit", app.memoryBytes, ComposeQuantities.bytes)
    }

    /// As for Docker, 0 is no limit.
    private mutating func limit(
        _ node: YAMLNode, _ name: String, _ known: Int?, _ parse: (String) throws(InputError) -> Int
    ) -> Int? {
        if node.isNull || node.text.map({ $0.isEmpty || $0.allSatisfy { "0.".contains($0) } }) == true { return known }
        guard let value = section.value(node, "the \(name)", parse) else { return known }
        if let line = limitLines.updateValue(node.line, forKey: name), known != value {
            section.addError(
                node.line, "the \(name) differs from the one in line \(line)", "keep one of them")
        }
        return value
    }
}
