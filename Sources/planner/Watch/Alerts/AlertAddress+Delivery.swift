import Contracts
import FoundationEssentials
import PlannerAPI
import Runtime
import Transport

extension AlertAddress {
    /// - Throws: `Problem` or `HTTPClientError` if the receiver doesn't take the message.
    func send(_ message: AlertText, with client: HTTPClient) async throws {
        guard let host = parts.host else { return }
        if kind == .mail { return try await mail(message, with: client, host) }
        let port = parts.port ?? (hasTLS ? 443 : 80)
        let endpoint: Endpoint = hasTLS ? .https(host: host, port: port) : .tcp(host: host, port: port)
        let path = parts.percentEncodedPath + (parts.percentEncodedQuery.map { "?\($0)" } ?? "")
        var request = ClientRequest("POST", endpoint, path.isEmpty ? "/" : path, timeout: .seconds(30))
        request.connectTimeout = ClientRequest.internetConnectTimeout
        request.verifiesCertificate = verifiesCertificate
        request.headers = [(name: "Content-Type", value: "application/json"), (name: "User-Agent", value: "Poise")]
        // A server can lie below a path. The last part is the topic or the token.
        let folders = parts.percentEncodedPath.split(separator: "/").dropLast().map { "/\($0)" }.joined()
        let last = String(parts.path.split(separator: "/").last ?? "")
        if let authorization { request.headers.append((name: "Authorization", value: authorization)) }
        switch kind {
        case .ntfy:
            request.path = folders + "/"
            request.body = try JSON.encode(
                Ntfy(
                    topic: last, title: message.title, message: message.body,
                    priority: message.isOver ? 3 : 4, tags: [message.isOver ? "white_check_mark" : "warning"]))
        case .gotify:
            request.path = folders + "/message"
            request.headers.append((name: "X-Gotify-Key", value: last))
            request.body = try JSON.encode(
                Gotify(title: message.title, message: message.body, priority: message.isOver ? 4 : 8))
        case .webhook, .mail: request.body = try JSON.encode(Self.webhook(message, host))
        }
        let response = try await client.send(request)
        guard ![401, 403].contains(response.status) else {
            throw Problem(
                response.status, "refused",
                "it refuses the message (status \(response.status)): the token or password in the address is missing, wrong or expired"
            )
        }
        try response.successful()
    }

    /// The query of a webhook belongs to its receiver.
    private var verifiesCertificate: Bool {
        kind == .webhook || parts.queryItems?.contains { $0.name == "verify" && $0.value == "no" } != true
    }

    /// A user with a password, or one word alone, which is a token.
    private var authorization: String? {
        let words = [parts.user, parts.password].compactMap { $0 }.filter { !$0.isEmpty }
        guard words.count == 2 else { return words.first.map { "Bearer \($0)" } }
        return "Basic " + Data(words.joined(separator: ":").utf8).base64EncodedString()
    }

    private struct Ntfy: Encodable {
        var topic, title, message: String
        var priority: Int
        var tags: [String]
    }

    private struct Gotify: Encodable {
        var title, message: String
        var priority: Int
    }

    /// Slack and Discord refuse what they don't know or is too long. Others, such as Home Assistant, get all.
    private static func webhook(_ message: AlertText, _ host: String) -> [String: String] {
        let all = "\(message.title)\n\(message.body)"
        if host.hasSuffix("slack.com") { return ["text": all] }
        if host.hasSuffix("discord.com") || host.hasSuffix("discordapp.com") {
            return ["content": String(all.prefix(1_900))]
        }
        return [
            "title": message.title, "message": message.body, "text": all, "site": message.site,
            "state": message.isOver ? "over" : "problem",
        ]
    }

    private func mail(_ message: AlertText, with client: HTTPClient, _ host: String) async throws {
        let receiver = String(parts.path.dropFirst())
        let sender = parts.queryItems?.first { $0.name == "from" }?.value ?? (parts.user ?? "").mailAddress ?? receiver
        let isImplicit = parts.scheme == "smtps"
        var mail = Mail(
            host: host, port: parts.port ?? (isImplicit ? 465 : parts.user == nil ? 25 : 587),
            hasTLS: isImplicit, user: parts.user, password: parts.password, from: sender, to: receiver,
            subject: message.title, text: message.body)
        mail.verifiesCertificate = verifiesCertificate
        try await client.send(mail)
    }
}

extension String {
    fileprivate var mailAddress: String? { contains("@") ? self : nil }
}
