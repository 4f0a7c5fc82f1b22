import Contracts
import Identity
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

/// What `docker login` has stored for a registry: an entry of config.json, or the answer of a credential helper.
struct DockerLogin: Decodable {
    /// The user under which a helper has a token instead of a password.
    private static let tokenUser = "<token>"

    private enum CodingKeys: String, CodingKey {
        case auth
        case token = "identitytoken"
        case user = "Username"
        case secret = "Secret"
    }

    private var auth, token, user, secret: String?

    /// See ``RegistryLogin/credentials``; nil if it has none. The same login always gives the same text.
    func credentials(for registry: String) throws -> String? {
        let pair = auth.flatMap(Base64Bytes.decode).map { String(decoding: $0, as: UTF8.self) }
        let parts = pair?.split(separator: ":", maxSplits: 1).map(String.init) ?? [user, secret].compactMap(\.self)
        var fields = [("serveraddress", registry)]
        if let token = token ?? (user == Self.tokenUser ? secret : nil) {
            fields.append(("identitytoken", token))
        } else if parts.count == 2 {
            fields += [("username", parts[0]), ("password", parts[1])]
        } else {
            return nil
        }
        let members = try fields.map { "\"\($0)\":" + String(decoding: try JSON.encode($1), as: UTF8.self) }
        return "{\(members.joined(separator: ","))}"
    }
}

extension OperatorClient {
    /// Gives the site the user's logins to the registries of these apps. Others that it has stay.
    ///
    /// - Parameter logins: see ``ResolvedProject/logins``.
    func share(_ logins: [String: String], for apps: [AppSpecification]) async throws {
        let secret = try await secrets().site
        for registry in Set(apps.map { ImageReference($0.image).registry }).sorted() {
            let stored = logins[registry].flatMap { try? JSON.decode(DockerLogin.self, from: Array($0.utf8)) }
            guard let credentials = try stored?.credentials(for: registry) else { continue }
            var login = RegistryLogin(registry: registry, credentials: "")
            login.credentials = secret.encrypt(text: credentials, login.context)
            do {
                guard try await planner.care().settings.logins?.contains(login) != true else { continue }
                try await shareSecret()
                try await changeCare { $0.logins = ($0.logins ?? []).filter { $0.registry != registry } + [login] }
                Console.show(
                    "note: the cluster keeps your login to \(registry), encrypted, so that all devices can pull")
            } catch { Console.show("warning: the cluster can't use your login to \(registry): \(error)") }
        }
    }
}
