import Contracts
import FoundationEssentials
import Runtime

/// Where the operator learns what is wrong.
package struct AlertAddress: Sendable {
    package enum Kind: Sendable, Equatable { case ntfy, gotify, webhook, mail }

    /// The context in which the addresses are encrypted.
    package static let context = "alerts"

    package static let forms = """
        ntfy://ntfy.sh/TOPIC                        ntfy. With a login: ntfy://:TOKEN@HOST/TOPIC or ntfy://USER:PASSWORD@HOST/TOPIC
        gotify://HOST/TOKEN                         Gotify. Below a path: gotify://HOST/PATH/TOKEN
        https://HOST/PATH                           a webhook: Slack, Discord, Home Assistant and others
        smtp://USER:PASSWORD@HOST/you@example.org   e-mail. With smtps:// instead of smtp:// the port is 465

        For a server in your network without TLS, write ntfy+http://, gotify+http:// or http://.
        For ntfy, Gotify or a mail server with a self-signed certificate, add ?verify=no.
        """

    package let kind: Kind
    package let text: String
    package let parts: URLComponents
    package let hasTLS: Bool

    /// - Throws: ``InputError``.
    package init(_ text: String) throws(InputError) {
        guard let parts = URLComponents(string: text), let scheme = parts.scheme, let host = parts.host, !host.isEmpty
        else { throw InputError("`\(text.prefix(80))` is no address for alerts", "write one of these:\n\(Self.forms)") }
        switch scheme {
        case "ntfy", "ntfy+http": kind = .ntfy
        case "gotify", "gotify+http": kind = .gotify
        case "http", "https": kind = .webhook
        case "smtp", "smtps": kind = .mail
        default: throw InputError("alerts can't go to `\(scheme)://`", "write one of these:\n\(Self.forms)")
        }
        guard kind == .webhook || parts.path.count > 1 else {
            let missing = kind == .ntfy ? "topic" : kind == .gotify ? "application's token" : "receiver"
            throw InputError("`\(Self.hidden(parts))` names no \(missing)", "write one of these:\n\(Self.forms)")
        }
        guard text.utf8.count <= 1_024 else { throw InputError("the address is too long", "it has at most 1024 bytes") }
        hasTLS = !scheme.hasSuffix("http")
        self.parts = parts
        self.text = text
    }

    private static func hidden(_ parts: URLComponents) -> String { "\(parts.scheme ?? "")://\(parts.host ?? "")" }

    /// For people and logs: without what only the receiver may know.
    package var name: String {
        let port = parts.port.map { ":\($0)" } ?? ""
        let receiver = kind == .mail || kind == .ntfy ? parts.path : ""
        return Self.hidden(parts) + port + receiver
    }
}
