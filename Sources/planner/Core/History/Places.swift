import Contracts

/// Where apps and devices were last, to tell from the blocks alone what has happened.
struct Places: ByteCodable {
    typealias Change = (subject: String, text: String)

    /// Milliseconds without a report after which a device counts as silent here.
    private static let silence: Int64 = 15_000
    /// More devices have no copies of one app.
    private static let copyLimit = 3

    private struct Node: FieldCodable {
        var id: NodeID
        var name: String
        var heardAt: Int64
        var isSilent = false

        static let fields = ByteFields(
            Self.init, .value(\.id), .text(\.name, "a node's name", limit: 63), .value(\.heardAt), .value(\.isSilent))
    }

    private var nodes: [Node] = []
    /// The name of each app's device.
    private var apps: [String: String] = [:]
    /// The names of the devices that have copies of a protected app.
    private var copies: [String: String] = [:]
    /// The devices that have not answered a call. It matters only for seconds, and isn't stored.
    private var called: Set<NodeID> = []

    init() {}

    func encode(to writer: inout ByteWriter) {
        writer.list(nodes)
        writer.pairs(apps)
        writer.pairs(copies)
    }

    init(from reader: inout ByteReader) throws {
        nodes = try reader.list("the nodes", limit: Genesis.memberLimit)
        apps = try reader.pairs("the apps", limit: SiteState.appLimit, each: 255)
        copies = try reader.pairs("the copies", limit: SiteState.appLimit, each: 255)
    }

    private func name(of node: NodeID) -> String { nodes.first { $0.id == node }?.name ?? node.short }

    /// - Parameter time: nil in a quiet site, where the silence of a device begins with a call.
    mutating func heard(_ report: Report, of sender: NodeID, at time: Int64?) -> [Change] {
        let time = time ?? .max
        var changes: [Change] = []
        called.remove(sender)
        if let index = nodes.firstIndex(where: { $0.id == sender }) {
            if nodes[index].isSilent { changes.append((report.name, "\(report.name) is back")) }
            nodes[index] = Node(id: sender, name: report.name, heardAt: time)
        } else {
            // A device that has another key, or has joined.
            nodes.removeAll { $0.name == report.name }
            nodes.append(Node(id: sender, name: report.name, heardAt: time))
            if nodes.count > Genesis.memberLimit { nodes.removeFirst() }
        }
        return changes
    }

    mutating func call(_ node: NodeID, at time: Int64) {
        guard let index = nodes.firstIndex(where: { $0.id == node }) else { return }
        nodes[index].heardAt = min(nodes[index].heardAt, time)
        called.insert(node)
    }

    mutating func silent(at time: Int64) -> [Change] { markSilent { time - $0.heardAt > Self.silence } }

    private mutating func markSilent(where isSilent: (Node) -> Bool) -> [Change] {
        var changes: [Change] = []
        for index in nodes.indices where !nodes[index].isSilent && isSilent(nodes[index]) {
            nodes[index].isSilent = true
            changes.append((nodes[index].name, "\(nodes[index].name) is silent"))
        }
        return changes
    }

    mutating func changes(by transaction: Transaction, of sender: NodeID) -> [Change] {
        let here = name(of: sender)
        switch transaction {
        case .receipt(let receipt):
            let others = (receipt.companions ?? [:]).sorted { $0.key < $1.key }.map { name, loss in
                var other = receipt
                (other.app, other.memoryLoss) = (name, loss.isEmpty ? nil : loss)
                return other
            }
            return ([receipt] + others).flatMap { receipt in
                let loss = receipt.memoryLoss.map { [(receipt.app, "\(receipt.app) has lost its memory: \($0)")] }
                return changes(by: receipt, here) + (loss ?? [])
            }
        case .order(let signed):
            let rule = signed.order.action.rule
            switch signed.order.action {
            case .remove, .removeTogether: for app in rule.apps { (apps[app], copies[app]) = (nil, nil) }
            default: break
            }
            if let verb = rule.verb { return rule.apps.map { ($0, "ordered: \(verb) \($0)") } }
            return [(rule.apps.first ?? rule.node.map(name) ?? "", "ordered: \(rule.describe(name))")]
        case .join(let join): return [(join.member.name, "\(join.member.name) has joined the cluster")]
        case .leave: return [(here, "\(here) leaves the cluster")]
        case .evidence(let evidence):
            return [
                (name(of: evidence.voter), "\(name(of: evidence.voter)) has voted twice, and is no member any more")
            ]
        case .rotation: return [(here, "\(here) has a new key")]
        case .chore(let result):
            return Self.news(of: result, here).map { [(result.kind.isOfHost ? here : result.subject, $0)] } ?? []
        case .viewer, .notices, .call: return []
        }
    }

    /// Backups, checks and searches for images come too often to be news.
    private static func news(of result: ChoreResult, _ here: String) -> String? {
        let failure = result.failure.map { "has failed: \($0)" }
        return switch result.kind {
        case .backup, .check: nil
        case .image: result.image.map { _ in "\(result.subject) updates itself to a newer image" }
        case .trial: "a restore test of \(result.subject) on \(here) \(failure ?? "has worked")"
        case .restart: "the restart of \(here) \(failure ?? "is done")"
        case .system: "the update of the system of \(here) \(failure ?? "is done")"
        case .exchange: "the exchange of data on \(here) \(failure ?? "is done")"
        case .transfer:
            failure.map { "a transfer of data on \(here) \($0)" } ?? (result.note.isEmpty ? nil : result.note)
        case .upgrade: "the update of Poise on \(here) \(failure ?? "is done")"
        }
    }

    private mutating func changes(by receipt: Receipt, _ here: String) -> [Change] {
        let app = receipt.app
        switch receipt.outcome {
        case .running:
            let before = apps.updateValue(here, forKey: app)
            guard let before, before != here else { return [(app, "\(app) has started on \(here)")] }
            guard receipt.transfer != nil else {
                // A failover comes sooner than a silence would become an event.
                let cause = markSilent { [called] in $0.name == before && called.contains($0.id) }
                return cause + [(app, "\(app) was on \(before), and has started on \(here)")]
            }
            let pause = receipt.pause.map { ", and stood still for \(Self.seconds($0)) s" } ?? ""
            return [(app, "\(app) has moved from \(before) to \(here)\(pause)")]
        case .failed: return [(app, "\(app) has failed on \(here): \(receipt.reason)")]
        case .completed: return [(app, "\(app) has ended on \(here)")]
        case .refused:
            return [
                (app, "\(app) \(receipt.isLasting == true ? "can't move live" : "could not move"): \(receipt.reason)")
            ]
        case .kept:
            apps[app] = here
            return [(app, "\(app) still has its memory on \(here), and returns there")]
        case .released:
            return [(app, "\(app) was paused on \(here), and goes on where it was before")]
        case .copied:
            // A copy is made anew again and again. Only another place is news.
            var places = copies[app]?.split(separator: " ").map(String.init) ?? []
            guard !places.contains(here) else { return [] }
            places = places.suffix(Self.copyLimit - 1) + [here]
            copies[app] = places.joined(separator: " ")
            return [(app, "\(app) has a standby on \(here)")]
        case .copyLost:
            let places = (copies[app] ?? "").split(separator: " ").filter { $0 != here }
            copies[app] = places.isEmpty ? nil : places.joined(separator: " ")
            return [(app, "\(here) is no longer the standby of \(app)")]
        case .condition: return Self.news(of: receipt.condition).map { [(app, "\(app) \($0) on \(here)")] } ?? []
        case .synchronized: return [(app, "the standby of \(app) is in sync")]
        case .unsynchronized: return [(app, "\(app) goes on without a standby in sync: \(receipt.reason)")]
        case .unheldSocket:
            return [(app, "a failover of \(app) can lose writes that it confirms through \(receipt.reason)")]
        case .moveUndone:
            return [(app, "\(app) goes on at \(here), without any writes on the target of its failed move")]
        case .layerDatabase: return [(app, "\(app) has the database \(receipt.path) in its container")]
        case .copying, .copyDelayed, .synchronizing, .listening: return []
        }
    }

    private static func news(of condition: AppCondition?) -> String? {
        guard let condition else { return "works" }
        let crashes = "(crash \(condition.count), exit code \(condition.exitCode ?? 0))"
        return switch condition.kind {
        case .starting: nil
        case .restarting: "is restarting \(crashes)"
        case .outOfMemory: "is out of memory \(crashes)"
        case .unhealthy: "is unhealthy"
        case .replaced where condition.isBeingUndone: nil
        case .stopped, .removed, .replaced: "was \(condition.kind.rawValue) by somebody else, and runs again"
        }
    }

    private static func seconds(_ milliseconds: Int64) -> String {
        "\(milliseconds / 1_000).\(milliseconds % 1_000 / 100)"
    }
}
