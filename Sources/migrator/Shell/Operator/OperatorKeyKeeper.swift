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
    private let found = Mutex(false)
    private let log = Logger(label: "operator")

    init(gate: OperatorGate, docker: DockerClient) { (self.gate, self.docker) = (gate, docker) }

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

    /// Looks for the key now and then, until the task is cancelled. People copy and delete it by hand, too.
    func run() async throws {
        // One that a crash has left behind may have the key in its settings.
        for old in (try? await docker.containers(labels: ["poise.service=\(Self.label)"])) ?? [] {
            try? await docker.remove(old.Id)
        }
        while true {
            let isKnown = (try? await perform(.check)) != nil
            try await Task.sleep(for: .seconds(isKnown ? 3_600 : 20))
        }
    }

    /// - Parameter seed: empty to remove the key.
    private func change(_ request: Request, _ seed: [UInt8]) async throws {
        _ = try await gate.check(request, action: seed.isEmpty ? "remove-key" : "add-key")
        let expected = try await gate.operatorKeys()
        guard seed.isEmpty || expected.contains(where: { $0 == SigningKey(seed: seed)?.publicKey }) else {
            throw Problem(400, "bad-request", "this is not the operator's key of the site")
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
            var Labels = ["poise.service": OperatorKeyKeeper.label]
            var HostConfig: Host
        }
        struct End: Decodable { var StatusCode: Int32 }

        let keys = try await gate.operatorKeys().map(\.description)
        guard let image = try await docker.container(DockerClient.ownContainer)?.Image else {
            throw Problem(409, "no-container", "migrator runs in no container here: copy the key's file by hand")
        }
        let container = Container(
            Image: image, Cmd: ["operator-key", step.rawValue] + keys,
            Env: ["\(OperatorKeyCommand.variable)=\(Hex.encode(seed))"],
            HostConfig: Host(Binds: ["/etc/poise:/etc/poise:\(step == .check ? "ro" : "rw")"]))
        // A task of its own, so that the container goes also if the client has gone.
        return try await Task { [self] in
            let id = try await docker.call("POST", "/containers/create", body: container).decode(DockerCreated.self).Id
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

    func run() async throws {
        let folder = "/etc/poise/operator"
        let file = DurableFile(path: "\(folder)/key")
        let text = try file.read(limit: 4_096).map { String(decoding: $0, as: UTF8.self).filter { !$0.isWhitespace } }
        let own = text.flatMap(Hex.decode).flatMap { SigningKey(seed: $0) }
        let hasKey = own.map { validKeys.contains("\($0.publicKey)") } == true
        switch step {
        case .check: if !hasKey { _exit(Self.noKey) }
        case .remove:
            guard !hasKey || unlink(file.path) == 0 else { throw FileError("remove", file.path) }
            let descriptor = open(folder, O_RDONLY)
            guard !hasKey || fsync(descriptor) == 0 else { throw FileError("write", folder) }
            _exit(Self.noKey)
        case .add:
            guard let seed = getenv(Self.variable) else { throw ValidationError("\(Self.variable) is not set.") }
            // It may be the only copy of another site's key.
            if text != nil, !hasKey, rename(file.path, "\(file.path).\(WallClock.nowMilliseconds())") != 0 {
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
