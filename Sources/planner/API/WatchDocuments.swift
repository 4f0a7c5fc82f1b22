import Contracts

/// The body of `POST /viewers`.
package struct ViewerRequest: Codable, Sendable {
    package var name: String
    package var minutes: Int
    /// Whether a program gets the secret, and not the first browser that opens a link.
    package var isProgram: Bool?

    package init(name: String, minutes: Int, isProgram: Bool?) {
        (self.name, self.minutes, self.isProgram) = (name, minutes, isProgram)
    }
}

/// The answer of `POST /viewers`.
package struct ViewerSecret: Codable, Sendable {
    package var secret: String
    package var page: WebPage

    package init(secret: String, page: WebPage) { (self.secret, self.page) = (secret, page) }
}

/// Where a device serves its page.
package struct WebPage: Codable, Sendable {
    package var port: Int
    /// Of the certificate, as browsers show it.
    package var fingerprint: String

    package init(port: Int, fingerprint: String) { (self.port, self.fingerprint) = (port, fingerprint) }
}

/// `GET /viewers/{name}/key`: the key that a browser has made; null until it has opened its link.
package struct ViewerKey: Codable, Sendable {
    package var key: PublicKey?

    package init(key: PublicKey?) { self.key = key }
}

/// Whether a receiver has taken a message: `POST /alerts/test`.
package struct AlertDelivery: Codable, Sendable {
    package var address: String
    /// Nil if it has.
    package var problem: String?

    package init(address: String, problem: String? = nil) { (self.address, self.problem) = (address, problem) }
}
