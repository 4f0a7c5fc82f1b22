import Contracts
import PlannerCore
import Runtime

/// The metrics of several services as one text that Prometheus accepts: each metric is described once, and says which service it is from.
enum MetricsPage {
    private struct Family {
        var help = ""
        var type = ""
        var samples: [String] = []
    }

    /// - Parameters:
    ///   - texts: nil for a service that doesn't answer.
    ///   - common: metrics that belong to no service.
    static func merge(_ texts: [(service: String, text: String?)], common: String = "") -> String {
        var families: [String: Family] = [:]
        for (service, text) in texts + [("", common)] {
            for line in text?.split(separator: "\n") ?? [] {
                if line.hasPrefix("# ") {
                    let words = line.split(separator: " ", maxSplits: 3)
                    guard words.count == 4 else { continue }
                    let name = String(words[2])
                    if words[1] == "HELP" { families[name, default: Family()].help = String(line) }
                    if words[1] == "TYPE" { families[name, default: Family()].type = String(line) }
                } else if let end = line.firstIndex(where: { $0 == "{" || $0 == " " }) {
                    families[String(line[..<end]), default: Family()].samples.append(label(line, end, service))
                }
            }
            guard !service.isEmpty else { continue }
            families["poise_up", default: Family()].samples
                .append("poise_up{service=\"\(service)\"} \(text == nil ? 0 : 1)")
        }
        families["poise_up"]?.help = "# HELP poise_up Whether the service answers."
        families["poise_up"]?.type = "# TYPE poise_up gauge"
        return families.sorted { $0.key < $1.key }.map { _, family in
            ([family.help, family.type] + family.samples).joined(separator: "\n") + "\n"
        }.joined()
    }

    private static func label(_ line: Substring, _ end: Substring.Index, _ service: String) -> String {
        let (name, rest) = (line[..<end], line[end...])
        guard !service.isEmpty, !rest.contains("service=\"") else { return String(line) }
        guard rest.hasPrefix("{") else { return "\(name){service=\"\(service)\"}\(rest)" }
        return "\(name){service=\"\(service)\",\(rest.dropFirst())"
    }

    /// The problems and apps of the whole site, and what this device and its apps use.
    static func text(of site: SiteSnapshot, here: NodeID?) -> String {
        let metrics = Metrics()
        metrics.set(
            "poise_problems", "Problems of the cluster, without warnings.",
            to: Double(site.problems.count { !$0.isWarning }))
        for problem in site.problems {
            metrics.set(
                "poise_problem", "1 for each problem that `poise doctor` shows.",
                ["kind": problem.kind?.rawValue ?? "", "subject": problem.subject], to: 1)
        }
        for app in site.apps {
            metrics.set(
                "poise_app_state", "1 for the state that `poise ps` shows.",
                ["app": app.name, "state": app.state ?? ""], to: 1)
        }
        if let load = here.flatMap({ site.state.nodes[$0]?.report?.load }) { add(load, to: metrics) }
        return metrics.render()
    }

    private static func add(_ load: LoadMatrix, to metrics: Metrics) {
        func ratio(_ name: String, _ help: String, _ parts: Int?) {
            if let parts { metrics.set(name, help, to: Double(parts) / 1_000_000) }
        }
        ratio("poise_device_cpu_ratio", "CPU time in use, as a part of the device's.", load.device.cpu)
        ratio(
            "poise_device_memory_ratio", "Memory in use, as a part of the device's.",
            load.usedMemory)
        ratio(
            "poise_device_disk_used_ratio", "The used part of the disk with Docker's data.",
            load.condition?.diskUsed.map(Int.init))
        if let temperature = load.condition?.temperature {
            metrics.set(
                "poise_device_temperature_celsius", "Temperature of the CPU.", to: Double(temperature) / 1_000)
        }
        if let condition = load.condition {
            metrics.set(
                "poise_device_slowed", "1 if heat or a weak power supply slow the device down.",
                to: condition.isSlowed || condition.lacksVoltage ? 1 : 0)
        }
        for app in load.apps {
            if let cpu = app.score.cpu {
                metrics.set(
                    "poise_app_cpu_cores", "CPU cores that the app uses.", ["app": app.app],
                    to: Double(cpu) * Double(load.capacity.cpuMillicores) / 1_000_000_000)
            }
            if let ram = app.score.ram {
                metrics.set(
                    "poise_app_memory_bytes", "Memory that the app uses.", ["app": app.app],
                    to: (Double(ram) * Double(load.capacity.ramBytes) / 1_000_000).rounded())
            }
        }
    }
}
