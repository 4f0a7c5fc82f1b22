import Contracts
import MigratorCore
import Runtime
import Synchronization

/// The checks of `GET /health`.
struct MigratorHealth: Sendable {
    let loop: MachineLoop<MigratorMachine>
    let docker: DockerClient
    let network: SiteNetworkController
    let trial: CheckpointTrial
    let images: SiteImages
    let settings: MigratorSettings
    /// The checks of the connections to planner and Docker, and of rollbacks.
    let connections: @Sendable () -> [String: HealthCheck]

    func checks() async -> [String: HealthCheck] {
        let (stale, newest, retries) = await loop.read { ($0.staleHeight, $0.journal.height, $0.retryReasons) }
        var checks = connections()
        checks["network"] = network.check
        if let stale {
            checks["placement"] = HealthCheck(
                .warn,
                "planner is at block \(stale), but this device has already applied block \(newest): waiting for planner to "
                    + "catch up. If this is a new cluster, delete migrator's state directory and restart it")
        }
        if await loop.read({ $0.journal.isLost }) {
            checks["journal"] = HealthCheck(
                .warn,
                "the journal is lost, so this device starts no app until the cluster has committed a block with its report: "
                    + "switch the other devices on. If they are gone for good: sudo poise recover")
        }
        // Somebody may have replaced Docker's settings.
        if let info = try? await docker.info(), info.Runtimes?[ContainerRuntime.name] == nil {
            checks["runtime"] = HealthCheck(
                .warn,
                "this device gets no apps, because Docker doesn't know the runtime poise: \(RuntimeInstaller.advice)")
        }
        if let found = trial.check, !found.ok {
            checks["checkpoints"] = HealthCheck(
                .warn, "running apps can't move from or to this device: \(found.found). What to do: \(found.advice)")
        } else {
            checks["checkpoints"] = HealthCheck(.pass, trial.check == nil ? "not tried yet" : nil)
        }
        let wanted = await loop.read { $0.network }
        let link = wanted.flatMap { $0.address == nil ? nil : LocalInterface.find($0.here, in: $0.range) }
        if let address = wanted?.address, let local = link?.network, link?.name != SiteNetwork.bridge,
            !local.hasHost(address)
        {
            checks["address"] = HealthCheck(
                .warn,
                "the virtual IP \(address) is not in this device's network \(local), so clients can't reach it. "
                    + "Choose a free one there: sudo poise configure --address ADDRESS")
        }
        if let advice = await DeviceFirewall.advice(ports: settings.servicePorts, link: link?.name) {
            checks["firewall"] = HealthCheck(.warn, "this device's firewall keeps others out: \(advice)")
        }
        let taken = await loop.read { $0.placement }.flatMap { network.status($0) }?.apps.flatMap { app in
            app.ports.filter { !$0.isOpenHere }.map { "\($0.published)/\($0.protocol) of \(app.app)" }
        }
        if let taken, !taken.isEmpty {
            checks["ports"] = HealthCheck(
                .warn,
                "another program on this device uses the port \(taken.joined(separator: ", ")): stop it, or publish another port"
            )
        }
        checks["images"] = images.check
        let copyFailures = await loop.read { $0.copyFailures }
        if let first = copyFailures.min(by: { $0.key < $1.key }) {
            checks["copies"] = HealthCheck(.warn, "\(first.key) has no new snapshot on its standby: \(first.value)")
        }
        if let first = retries.min(by: { $0.key < $1.key }) {
            let more = retries.count > 1 ? " (and \(retries.count - 1) more)" : ""
            checks["apps"] = HealthCheck(.warn, "retrying \(first.key): \(first.value)\(more)")
        }
        return checks
    }
}
