import Contracts
import Logging
import Transport

/// Starts containers, also past a stale network endpoint.
///
/// If a container exits while the disk is full, Docker can't delete its endpoint. Until Docker restarts, it then
/// refuses to start any container of that name.
extension DockerClient {
    /// The name of the network follows it.
    private static let staleEndpointError = "already exists in network"
    private static let otherServices = ["monitor", "gossip", "consensus", "planner"]
    private static let serviceCheckInterval = Duration.seconds(30)
    private static let log = Logger(label: "docker")

    /// Starts the other services of this device if Docker has given up on them, which it does when one restart fails.
    func keepServicesRunning() async throws {
        while true {
            try await Task.sleep(for: Self.serviceCheckInterval)
            // The health check tells of a Docker that doesn't answer.
            for service in (try? await containers(labels: [ContainerNames.serviceLabel])) ?? [] {
                guard service.State == "exited", let name = service.Labels[ContainerNames.serviceLabel],
                    Self.otherServices.contains(name)
                else { continue }
                do {
                    // One that was stopped on purpose has no error.
                    guard let reason = try await container(service.Id)?.State.Error, !reason.isEmpty else { continue }
                    Self.log.warning("Docker could not restart \(name), so it is started again: \(reason)")
                    try await start(service.Id)
                } catch {
                    Self.log.warning("\(name) can't be started: \(error)")
                }
            }
        }
    }

    func start(_ id: String) async throws {
        try await endOrphan(id)
        let name = try await restoreName(of: id)
        do { try await requestStart(id) } catch let problem as Problem {
            guard problem.detail.contains(Self.staleEndpointError), let name,
                let network = problem.detail.split(separator: " ").last
            else { throw problem }
            try await removeEndpoint(name, of: id, from: String(network))
            try await requestStart(id)
        }
    }

    private func requestStart(_ id: String) async throws {
        try await call("POST", "/containers/\(id)/start", accepting: [304], timeout: Self.startTime)
    }

    private func removeEndpoint(_ name: String, of id: String, from network: String) async throws {
        struct Request: Encodable {
            var Container: String
            var Force = true
        }
        Self.log.warning("Docker has kept a stale network endpoint of \(name), so it is removed")
        // Docker removes it only while no container has its name.
        try await rename(id, to: name + Self.temporarySuffix(of: id))
        try await call("POST", "/networks/\(ClientRequest.escaped(network))/disconnect", body: Request(Container: name))
        try await rename(id, to: name)
    }

    /// Takes back the temporary name that an interrupted ``removeEndpoint(_:of:from:)`` has left.
    ///
    /// - Returns: the container's name; nil if Docker has no such container.
    private func restoreName(of id: String) async throws -> String? {
        guard let found = try await containerAfterStart(id)?.Name.dropFirst() else { return nil }
        let suffix = Self.temporarySuffix(of: id)
        guard found.hasSuffix(suffix) else { return String(found) }
        let name = String(found.dropLast(suffix.count))
        try await rename(id, to: name)
        return name
    }

    private static func temporarySuffix(of id: String) -> String { ".renamed-\(id.prefix(12))" }

    /// Like ``container(_:)``, but it has the time to wait for a start that is under way.
    func containerAfterStart(_ id: String) async throws -> DockerContainer? {
        let response = try await call("GET", "/containers/\(id)/json", accepting: [404], timeout: Self.startTime)
        return response.status == 404 ? nil : try response.decode(DockerContainer.self)
    }
}
