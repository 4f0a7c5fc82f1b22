import Contracts
import PlannerAPI
import PlannerDocuments
import Runtime

/// Refuses changes of apps and data while devices of version 0.3 or older hold the cluster's format back. Commands
/// don't fit their orders to such a cluster, and its devices can't send data to each other.
enum UpgradeCheck {
    /// How long the chain may take to raise its format after the last device was upgraded.
    private static let timeout = Duration.seconds(60)

    /// It passes if planner doesn't answer, because each command has its own way to wait or to say so.
    static func run(_ planner: SiteClient) async throws {
        let deadline = ContinuousClock.now + timeout
        while let head = try? await planner.headAfterStart(), head.format ?? SiteFormat.first < SiteFormat.oldestPeer {
            if let refusal = refusal(try await planner.nodes()) { throw refusal }
            guard .now < deadline else {
                throw InputError(
                    "nothing was changed, because the cluster has not completed its upgrade", "see `poise doctor`")
            }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    /// Nil if no device keeps the chain from raising its format.
    static func refusal(_ nodes: [NodeStatus]) -> InputError? {
        func names(_ nodes: [NodeStatus]) -> String { nodes.map(\.name).sorted().joined(separator: ", ") }
        // A device that has not reported yet may have any version.
        let old = nodes.filter { $0.format < SiteFormat.oldestPeer && ($0.present || $0.absent || $0.witness == true) }
        guard old.isEmpty else {
            return InputError(
                "nothing was changed, because the new version of Poise is missing on \(names(old))",
                "run the installer there. If a device is gone for good: poise dismiss DEVICE")
        }
        let absent = nodes.filter(\.absent)
        guard !absent.isEmpty else { return nil }
        return InputError(
            "nothing was changed, because the cluster can't complete its upgrade without \(names(absent))",
            "switch all devices on. If one is gone for good: poise dismiss DEVICE")
    }
}
