import Contracts

/// A slow node keeps its apps: see docs/decisions/0072-slow-is-not-dead.md. Since format 4.
extension SiteState {
    /// Milliseconds in which a node with a slow network must answer a call.
    private static let delayedAnswerTime: Int64 = 30_000

    /// Milliseconds of silence after which a node is absent. Never less than the parameter, on which leases rest.
    func absenceTimeout(of record: NodeRecord) -> Int64 {
        max(leastAbsenceTimeout(of: record), hasSharedSilence(record) ? Self.delayedAnswerTime : 0)
    }

    /// The part of that time on which the node itself can rely.
    func leastAbsenceTimeout(of record: NodeRecord) -> Int64 {
        max(parameters.absentAfter, record.slowness.contains(.network) ? Self.delayedAnswerTime : 0)
    }

    /// Whether other nodes were silent with a called one. The ports of a switch that boots come up one by one.
    private func hasSharedSilence(_ record: NodeRecord) -> Bool {
        record.call != nil && nodes.values.count { $0.answeredAt ?? .min > record.seenAt } >= 2
    }

    /// Whether a node gets no further apps for now.
    func takesNoNewApps(_ record: NodeRecord) -> Bool { isTooSlowForApps(record) || isOutsideTunnel(record) }

    /// Whether a node might not be able to start an app.
    func isTooSlowForApps(_ record: NodeRecord) -> Bool {
        // Plans count the memory themselves, and the only node has nobody to leave its apps to.
        members.count > 1 && record.slowness.contains { $0 != .memory }
    }
}

extension NodeRecord {
    /// What is wrong with a node that is slow, or whose disk has failed.
    func slownessProblem(of name: String) -> SiteProblem? {
        let causes = slowness
        if causes.contains(.failedDisk) { return SiteProblem(.failedDisk, name) }
        // Docker waits for the disk and for memory, too. Without memory, disk and network seem slow as well.
        let isDockerExplained = causes.contains(.disk) || causes.contains(.memory)
        let shown = causes.filter { $0 != .docker || !isDockerExplained }
        guard !absent, let first = shown.contains(.memory) ? .memory : shown.first else { return nil }
        return SiteProblem(.slow, name, shown.map(\.text).joined(separator: ", and "), remedy: first.remedy(name))
    }
}

extension Slowness.Cause {
    fileprivate var text: String {
        switch self {
        case .disk, .failedDisk: "its disk stalls"
        case .memory: "it is short of memory"
        case .docker: "Docker doesn't answer"
        case .network: "its network delays packets"
        }
    }

    fileprivate func remedy(_ name: String) -> String {
        switch self {
        case .disk, .failedDisk:
            "stop programs that write much there. If it happens often, replace its SD card with a better one or an SSD"
        case .memory: "move an app away (sudo poise move APP DEVICE), or give it a mem_limit"
        case .docker:
            "if it lasts, run on \(name): sudo poise doctor. "
                + "This restarts Docker and its apps: sudo systemctl restart docker"
        case .network:
            "check whether the CPU or the network of \(name) is overloaded. "
                + "On Wi-Fi, use a cable, or switch off power saving there: sudo iw dev wlan0 set power_save off"
        }
    }
}
