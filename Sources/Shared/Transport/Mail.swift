import CCurl
import CCurlOptions
import Contracts
import Glibc

/// An e-mail with plain text.
public struct Mail: Sendable {
    public var host: String
    public var port: Int
    /// Whether TLS begins with the connection. Otherwise the server is asked for it, and a password needs it.
    public var hasTLS: Bool
    public var user: String?
    public var password: String?
    public var from: String
    public var to: String
    public var subject: String
    public var text: String
    /// False for a server with a self-signed certificate.
    public var verifiesCertificate = true

    public init(
        host: String, port: Int, hasTLS: Bool, user: String?, password: String?, from: String, to: String,
        subject: String, text: String
    ) {
        (self.host, self.port, self.hasTLS) = (host, port, hasTLS)
        (self.user, self.password) = (user, password)
        (self.from, self.to, self.subject, self.text) = (from, to, subject, text)
    }

    /// As RFC 5322 defines it. Subject and text are encoded, so nothing in them can become a header or a command.
    func content(date: String, id: String = Hex.encode((0..<16).map { _ in .random(in: 0...255) })) -> [UInt8] {
        let lines = Base64Bytes.encode(Array(text.utf8)).utf8
        var body: [UInt8] = []
        for (index, character) in lines.enumerated() {
            if index > 0, index.isMultiple(of: 76) { body += [0x0D, 0x0A] }
            body.append(character)
        }
        // An encoded word has at most 75 characters.
        var words: [[UInt8]] = [[]]
        for character in subject {
            if words[words.count - 1].count + character.utf8.count > 42 { words.append([]) }
            words[words.count - 1] += Array(character.utf8)
        }
        let title = words.map { "=?UTF-8?B?\(Base64Bytes.encode($0))?=" }.joined(separator: "\r\n ")
        let head = [
            "Date: \(date)", "From: Poise <\(from)>", "To: <\(to)>", "Subject: \(title)", "MIME-Version: 1.0",
            "Content-Type: text/plain; charset=utf-8", "Content-Transfer-Encoding: base64",
            "Auto-Submitted: auto-generated",
            // Gmail refuses a message without one.
            "Message-ID: <\(id)@\(from.split(separator: "@").last ?? "poise")>",
        ]
        return Array((head.joined(separator: "\r\n") + "\r\n\r\n").utf8) + body + [0x0D, 0x0A]
    }

    static func isValid(address: String) -> Bool {
        (3...254).contains(address.utf8.count) && address.contains("@")
            && address.unicodeScalars.allSatisfy { $0.value > 0x20 && $0.value != 0x7F && $0 != "<" && $0 != ">" }
    }
}

extension HTTPClient {
    /// Sends an e-mail by SMTP.
    /// - Throws: ``HTTPClientError``.
    public func send(_ mail: Mail) async throws {
        for address in [mail.from, mail.to] where !Mail.isValid(address: address) {
            throw HTTPClientError.invalidRequest("\"\(address.prefix(80))\" is no e-mail address")
        }
        guard let easy = curl_easy_init() else { throw HTTPClientError.invalidRequest("libcurl is out of memory") }
        let endpoint: Endpoint = .tcp(host: mail.host, port: mail.port)
        let transfer = Transfer(endpoint: endpoint, easy: easy, stallLimit: nil)
        let server = mail.host.contains(":") ? "[\(mail.host)]" : mail.host
        poise_curl_set_text(easy, CURLOPT_URL, "\(mail.hasTLS ? "smtps" : "smtp")://\(server):\(mail.port)")
        poise_curl_set_text(easy, CURLOPT_PROTOCOLS_STR, "smtp,smtps")
        // CURLUSESSL_TRY and CURLUSESSL_ALL, whose type depends on libcurl's version.
        poise_curl_set_long(easy, CURLOPT_USE_SSL, mail.password == nil ? 1 : 3)
        // Where plain text would do, TLS with any certificate is no worse (RFC 7435). Relays often have a self-signed one.
        Self.verifyCertificate(easy, mail.verifiesCertificate && (mail.hasTLS || mail.user != nil))
        if let user = mail.user { poise_curl_set_text(easy, CURLOPT_USERNAME, user) }
        if let password = mail.password { poise_curl_set_text(easy, CURLOPT_PASSWORD, password) }
        poise_curl_set_text(easy, CURLOPT_MAIL_FROM, "<\(mail.from)>")
        transfer.headerList = curl_slist_append(nil, "<\(mail.to)>")
        poise_curl_set_list(easy, CURLOPT_MAIL_RCPT, transfer.headerList)
        poise_curl_set_long(easy, CURLOPT_UPLOAD, 1)
        poise_curl_set_long(easy, CURLOPT_TIMEOUT_MS, 30_000)
        poise_curl_set_long(
            easy, CURLOPT_CONNECTTIMEOUT_MS, Int(ClientRequest.internetConnectTimeout.wholeMilliseconds))
        Self.connect(transfer)
        _ = transfer.enqueue(mail.content(date: Self.date()), unpause: {})
        transfer.endUpload(unpause: {})
        start(transfer)
        // It answers with nothing but its end.
        while try await transfer.nextChunk(unpause: {}) != nil {}
    }

    /// Now, as RFC 5322 writes it.
    private static func date() -> String {
        var (now, parts) = (time(nil), tm())
        gmtime_r(&now, &parts)
        let days = ["Sun", "Mon", "Tue", "Wed", "Thu", "Fri", "Sat"]
        let months = ["Jan", "Feb", "Mar", "Apr", "May", "Jun", "Jul", "Aug", "Sep", "Oct", "Nov", "Dec"]
        func two(_ number: Int32) -> String { number < 10 ? "0\(number)" : "\(number)" }
        return "\(days[Int(parts.tm_wday)]), \(parts.tm_mday) \(months[Int(parts.tm_mon)]) \(parts.tm_year + 1_900) "
            + "\(two(parts.tm_hour)):\(two(parts.tm_min)):\(two(parts.tm_sec)) +0000"
    }
}
