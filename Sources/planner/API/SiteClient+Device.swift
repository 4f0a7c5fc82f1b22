import Contracts
import PlannerDocuments
import Runtime

/// What both the installer and `poise` ask about this device.
extension SiteClient {
    /// The name of this device may be that of an earlier one with another key.
    package func isMember(_ own: String) async throws -> Bool {
        guard try await nodes().contains(where: { $0.name == own }) else { return false }
        return try await health().checks["membership"]?.status == .pass
    }

    /// Whether a block has its report.
    package func isPresent(_ device: String) async throws -> Bool {
        try await nodes().contains { $0.name == device && ($0.present || $0.witness == true) }
    }
}

extension LocalClient {
    /// Also if a check fails.
    package func health() async throws -> Health {
        try await response("GET", "/health", timeout: .seconds(10)).decode()
    }
}

extension Health {
    /// The checks that don't pass.
    package var complaints: [(check: String, text: String)] {
        checks.filter { $0.value.status != .pass }.sorted { $0.key < $1.key }.map { ($0.key, $0.value.output ?? "") }
    }
}
