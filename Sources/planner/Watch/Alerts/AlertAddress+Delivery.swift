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
        var request = ClientRequest("POST", endpoint, path.isEmpty ? "/" : path, timeout: .seconds(15))
        request.headers = [(name: "Content-Type", value: "application/json"), (name: "User-Agent", value: "Poise")]
        switch kind {
        case .ntfy:
            request.path = "/"
            request.body = try JSON.encode(
                Ntfy(
                    topic: String(parts.path.dropFirst()), title: message.title, message: message.body,
                    priority: message.isOver ? 3 : 4, tags: [message.isOver ? "white_check_mark" : "warning"]))
            if let token = parts.password { request.headers.append((name: "Authorization", value: "Bearer \(token)")) }
        case .gotify:
            request.path = "/message"
            request.headers.append((name: "X-Gotify-Key", value: String(parts.path.dropFirst())))
            request.body = try JSON.encode(
                Gotify(title: message.title, message: message.body, priority: message.isOver ? 4 : 8))
        case .webhook, .mail: request.body = try JSON.encode(Self.webhook(message, host))
        }
        let response = try await client.send(request)
        guard ![401, 403].contains(response.status) else {
            throw Problem(
                response.status, "refused",
                "it refuses the message (status \(response.status)): the token in the address is missing, wrong or expired"
            )
        }
        try response.successful()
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
        try await client.send(
            Mail(
                host: host, port: parts.port ?? (isImplicit ? 465 : parts.user == nil ? 25 : 587),
                hasTLS: isImplicit, user: parts.user, password: parts.password, from: sender, to: receiver,
                subject: message.title, text: message.body))
    }
}

extension String {
    fileprivate var mailAddress: String? { contains("@") ? self : nil }
}
