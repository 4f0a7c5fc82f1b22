import Contracts

/// Something that the operator should know and can change.
public struct SiteProblem: Codable, Hashable, Sendable {
    /// What is wrong, and where. It stays the same as long as the problem does: `silent/attic`.
    public var id: String
    /// Block time at which it began, milliseconds since 1970; nil if nobody knows.
    public var since: Int64?
    /// For people.
    public var text: String
    public var remedy: String

    init(_ kind: String, _ subject: String, since: Int64? = nil, _ text: String, remedy: String) {
        id = "\(kind)/\(subject)"
        self.since = since
        self.text = text
        self.remedy = remedy
    }
}

extension SiteState {
    private static let fullDisk: Int32 = 900_000
    private static let wornDisk: Int32 = 900_000
    /// Thousandths of a degree. A Raspberry Pi slows down at 80 °C.
    private static let hot: Int32 = 80_000
    /// Milliseconds after which an app that runs nowhere is a problem.
    private static let longWait: Int64 = 60_000

    /// What is wrong as far as the chain knows, the worst first.
    public var problems: [SiteProblem] {
        quorumProblem + keyProblems + members.flatMap(problems(of:)) + apps.ascending.flatMap(problems(of:))
    }

    /// Devices with a member's key and an older disk, as the members that are there report them.
    private var keyProblems: [SiteProblem] {
        var found: [SiteProblem] = []
        for member in members where nodes[member.id]?.absent == false {
            for conflict in nodes[member.id]?.report?.run?.conflicts ?? [] {
                let problem = SiteProblem(
                    conflict.isHeld ? "clone" : "restored", conflict.name, conflict.text, remedy: conflict.remedy)
                guard members.contains(where: { $0.name == conflict.name }) else { continue }
                if !found.contains(where: { $0.id == problem.id }) { found.append(problem) }
            }
        }
        return found
    }

    private var quorumProblem: [SiteProblem] {
        let silent = members.filter { nodes[$0.id]?.absent != false }.map(\.name)
        guard !silent.isEmpty, members.count - silent.count == quorum.votes else { return [] }
        return [
            SiteProblem(
                "quorum", "site", "if one more device is lost, the site can't start or move apps any more",
                remedy:
                    "bring \(silent.joined(separator: ", ")) back, or remove what is lost: sudo poise dismiss \(silent[0])"
            )
        ]
    }

    private func problems(of member: Member) -> [SiteProblem] {
        guard let record = nodes[member.id] else { return [] }
        let name = member.name
        guard !record.absent else {
            return [
                SiteProblem(
                    "silent", name, since: record.seenAt, "\(name) is silent",
                    remedy: "check its power and its network. If it is lost: sudo poise dismiss \(name)")
            ]
        }
        guard let condition = record.report?.load.condition else { return [] }
        var found: [SiteProblem] = []
        if let used = condition.diskUsed, used >= Self.fullDisk {
            found.append(
                SiteProblem(
                    "disk", name, "the disk of \(name) is \(used / 10_000) % full",
                    remedy:
                        "delete files there. Images that no container uses: sudo docker image prune --all. Unused data: sudo poise volumes"
                ))
        }
        if let worn = condition.diskWorn, worn >= Self.wornDisk {
            found.append(
                SiteProblem(
                    "wear", name, "the disk of \(name) has reached the end of its life",
                    remedy: "move the apps away (sudo poise drain \(name)), and replace it"))
        }
        if let temperature = condition.temperature, temperature >= Self.hot {
            found.append(
                SiteProblem(
                    "heat", name, "\(name) has \(temperature / 1_000) °C, and becomes slower",
                    remedy: "give it air or a cooler"))
        }
        if condition.lacksVoltage {
            found.append(
                SiteProblem(
                    "voltage", name, "the power supply of \(name) is too weak",
                    remedy: "use the supply made for this device, and a short cable"))
        }
        return found + condition.certificates.map(problem)
    }

    private func problem(of certificate: AppCertificate) -> SiteProblem {
        let days = (certificate.end - time) / 86_400_000
        let end = certificate.end <= time ? "has run out" : days < 2 ? "runs out soon" : "runs out in \(days) days"
        return SiteProblem(
            "certificate", certificate.app, "the certificate of \(certificate.app) \(end)",
            remedy: "renew it. Many programs read a new one only when they are started again")
    }

    private func problems(of app: AppRecord) -> [SiteProblem] {
        let explain = "sudo poise explain \(app.name)"
        switch app.phase {
        case .failed:
            return [
                SiteProblem(
                    "failed", app.name, since: app.since, "\(app.name) has failed: \(app.reason)",
                    remedy: app.failedNodes.isEmpty
                        ? "sudo poise logs \(app.name)" : "correct this, and start it again: sudo poise up")
            ]
        // Also during the next attempt, so that the problem doesn't end and begin each minute.
        case .pending where isFailing(app), .placed where isFailing(app):
            return [
                SiteProblem(
                    "failed", app.name, "\(app.name) can't be started: \(app.reason)",
                    remedy: "correct this. The site tries again by itself, and at once after sudo poise up")
            ]
        case .pending where time - app.since >= Self.longWait:
            let reason = unplaceableReason(app) ?? app.reason
            return [
                SiteProblem(
                    "waiting", app.name, since: app.since,
                    "\(app.name) runs nowhere" + (reason.isEmpty ? "" : ": \(reason)"), remedy: explain)
            ]
        case .running where app.next != nil && app.failedMoves > 0,
            .moving where app.next != nil && app.failedMoves > 0:
            return [
                SiteProblem(
                    "update", app.name, "\(app.name) can't be updated, because its data has not moved: \(app.reason)",
                    remedy: explain)
            ]
        case .running, .moving:
            guard let late = lateCopies(of: app) else { return [] }
            let device = app.node.map { name(of: $0) } ?? "its device"
            return [
                SiteProblem(
                    "copy", app.name, since: app.copies.first?.time ?? app.since, "\(app.name) \(late)",
                    remedy: app.copyTargets.isEmpty
                        ? "add a device that can run it (sudo poise invite NAME), or give it the label poise.protect: off"
                        : "sudo poise doctor, on \(device). If the app changes too much, give poise.protect a longer time"
                )
            ]
        default: return []
        }
    }
}
