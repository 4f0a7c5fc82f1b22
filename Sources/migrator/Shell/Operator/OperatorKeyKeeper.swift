import ArgumentParser
import Contracts
import Glibc
import Identity
import Logging
import Runtime
import Synchronization
import Transport

/// Puts the operator's key on this device or takes it away, and knows whether it is here.
///
/// The service can't see the key's folder. A short-lived container does each step: see ``OperatorKeyCommand``.
final class OperatorKeyKeeper: Sendable {
    private static let label = "operator-key"

    private let gate: OperatorGate
    private let docker: DockerClient
    private let planner: PlannerClient
    private let found = Mutex(false)
    /// Of the site's list of keys.
    private let generation = Mutex<UInt64?>(nil)
    private let log = Logger(label: "operator")

    init(gate: OperatorGate, docker: DockerClient, planner: PlannerClient) {
        (self.gate, self.docker, self.planner) = (gate, docker, planner)
    }

    func update(_ placement: Placement) { generation.withLock { $0 = placement.operators?.generation } }

    var hasKey: Bool { found.withLock { $0 } }

    func add(to router: ServiceRouter, _ remoteRouter: ServiceRouter) {
        router.post("operator/key") { [self] request, _ in
            let seed = try await request.bytes(limit: SigningKey.seedCount)
            if try await gate.forward(request, "/operator/key", body: seed) == nil { try await change(request, seed) }
            return Response.empty()
        }
        remoteRouter.post("operator/key") { [self] request, _ in
            try await change(request, try await request.bytes(limit: SigningKey.seedCount))
            return Response.empty()
        }
        router.post("operator/key/check") { [self] _, _ in try Response.json(["hasKey": try await perform(.check)]) }
    }

    /// Looks for the key when the site's keys change, and now and then: people copy and delete it by hand, too.
    func run() async throws {
        // One that a crash has left behind may have the key in its settings.
        for old in (try? await docker.containers(labels: ["\(ContainerNames.serviceLabel)=\(Self.label)"])) ?? [] {
            try? await docker.remove(old.Id)
        }
        while true {
            let checked = generation.withLock { $0 }
            let isKnown = (try? await perform(.check)) != nil
            let next = ContinuousClock.now + .seconds(isKnown ? 3_600 : 20)
            while .now < next, generation.withLock({ $0 }) == checked { try await waitForNextCheck(in: .seconds(1)) }
        }
    }

    /// - Parameter seed: empty to remove the key.
    private func change(_ request: Request, _ seed: [UInt8]) async throws {
        _ = try await gate.check(request, action: seed.isEmpty ? "remove-key" : "add-key")
        let expected = try await gate.operatorKeys()
        guard seed.isEmpty || expected.contains(where: { $0 == SigningKey(seed: seed)?.publicKey }) else {
            throw Problem(400, "bad-request", "this is not the operator's key of the cluster")
        }
        try await perform(seed.isEmpty ? .remove : .add, seed: seed)
        log.notice("the operator's key was \(seed.isEmpty ? "taken from" : "put on") this device")
    }

    /// - Returns: whether the key is here afterwards.
    @discardableResult
    private func perform(_ step: OperatorKeyCommand.Step, seed: [UInt8] = []) async throws -> Bool {
        struct Host: Encodable, Sendable {
            var Binds: [String]
            var NetworkMode = "none"
            var UsernsMode = "host"
        }
        struct Container: Encodable, Sendable {
            var Image: String
            var Cmd: [String]
            var Env: [String]
            /// With the label of its image, monitor would take it for migrator.
            var Labels = [ContainerNames.serviceLabel: OperatorKeyKeeper.label]
            var HostConfig: Host
        }
        struct End: Decodable { var StatusCode: Int32 }

        let keys = try await gate.operatorKeys().map(\.description) + planner.revokedKeys().map { "--revoked=\($0)" }
        guard let image = try await docker.container(DockerClient.ownContainer)?.Image else {
            throw Problem(409, "no-container", "migrator runs in no container here: copy the key's file by hand")
        }
        let container = Container(
            Image: image, Cmd: ["operator-key", step.rawValue] + keys,
            Env: ["\(OperatorKeyCommand.variable)=\(Hex.encode(seed))"],
            HostConfig: Host(Binds: ["/etc/poise:/etc/poise"]))
        // A task of its own, so that the container goes also if the client has gone.
        return try await Task { [self] in
            let id = try await docker.create(container)
            var status: Int32?
            if (try? await docker.start(id)) != nil {
                status = try? await docker.call("POST", "/containers/\(id)/wait").decode(End.self).StatusCode
            }
            try await docker.remove(id)
            guard status == 0 || status == OperatorKeyCommand.noKey else {
                throw Problem(
                    500, "key-not-changed", "/etc/poise/operator can't be used on that device: run `poise doctor` there"
                )
            }
            found.withLock { $0 = status == 0 }
            return status == 0
        }.value
    }
}

/// Ends with the status 0 if the key is in its file afterwards, and with ``noKey`` if it is not.
struct OperatorKeyCommand: AsyncParsableCommand {
    enum Step: String, ExpressibleByArgument { case check, add, remove }

    static let configuration = CommandConfiguration(
        commandName: "operator-key", abstract: "Check, write or remove the operator's key.", shouldDisplay: false)
    static let variable = "OPERATOR_SEED"
    static let noKey: Int32 = 3
    /// The user of the services, who owns the key's file.
    private static let owner: UInt32 = 7_700

    @Argument var step: Step
    /// The public keys that may manage the site.
    @Argument var validKeys: [String]
    /// Each step deletes such a key. Only then is a key deleted for a revocation: two devices that revoke each other's
    /// keys at once would otherwise both lose theirs.
    @Option var revoked: [String] = []

    func run() async throws {
        let folder = "/etc/poise/operator"
        let file = DurableFile(path: "\(folder)/key")
        // Another step may be writing a new key.
        let descriptor = open(folder, O_RDONLY)
        flock(descriptor, LOCK_EX)
        let text = try file.read(limit: 4_096).map { String(decoding: $0, as: UTF8.self).filter { !$0.isWhitespace } }
        let own = text.flatMap(Hex.decode).flatMap { SigningKey(seed: $0) }?.publicKey.description ?? ""
        let hasKey = validKeys.contains(own)
        switch step {
        case .check where hasKey: break
        case .check, .remove:
            let isDeleted = hasKey || revoked.contains(own)
            guard !isDeleted || unlink(file.path) == 0 else { throw FileError("remove", file.path) }
            guard !isDeleted || fsync(descriptor) == 0 else { throw FileError("write", folder) }
            _exit(Self.noKey)
        case .add:
            guard let seed = getenv(Self.variable) else { throw ValidationError("\(Self.variable) is not set.") }
            // It may be the only copy of another site's key.
            if text != nil, !hasKey, !revoked.contains(own),
                rename(file.path, "\(file.path).\(WallClock.nowMilliseconds())") != 0
            {
                throw FileError("rename", file.path)
            }
            mkdir(folder, 0o700)
            try file.write(Array("\(String(cString: seed))\n".utf8))
            guard chmod(folder, 0o700) == 0, chown(folder, Self.owner, Self.owner) == 0,
                chown(file.path, Self.owner, Self.owner) == 0
            else {
                throw FileError("write", file.path)
            }
        }
    }
}
