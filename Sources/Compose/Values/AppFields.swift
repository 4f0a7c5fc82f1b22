import Contracts
import Runtime

/// Checks the values of an app, for Compose files and command-line options.
package enum AppFields {
    package static func name(_ text: String) throws(InputError) -> String {
        // It is also the app's host name, so no part of it may be empty.
        let parts = text.split(separator: ".", omittingEmptySubsequences: false).map(String.init)
        guard (parts + [text]).allSatisfy(AppSpecification.isValid(name:)) else {
            throw InputError(
                "the name `\(text.prefix(80))` is not allowed",
                "an app's name has 1 to 63 of a-z, 0-9, `-`, `_` and `.`, and begins with a letter or digit, also after a dot"
            )
        }
        return text
    }

    /// The name of a Compose file's app may be shortened.
    static func checkName(_ app: AppSpecification) throws(InputError) {
        _ = try name(app.name)
        let parts = app.fullName.utf8.split(separator: 0x2E, omittingEmptySubsequences: false)
        let isValid = parts.allSatisfy { !$0.isEmpty && $0.allSatisfy { $0.isLetterOrDigit || "-_".utf8.contains($0) } }
        guard isValid, app.fullName.utf8.count <= 253 else {
            throw InputError(
                "the name `\(app.fullName.prefix(80))` is not allowed",
                "together with the project's it has at most 253 of a-z, 0-9, `-`, `_` and `.`")
        }
    }

    /// `nginx`, `registry.example:5000/team/app:1.2`, `app@sha256:…`
    package static func image(_ text: String) throws(InputError) -> String {
        let isValid = text.utf8.allSatisfy { $0.isLetterOrDigit || "-._/:@".utf8.contains($0) }
        guard isValid, text.utf8.count <= 512, text.utf8.first?.isLetterOrDigit == true else {
            throw InputError("`\(text.prefix(80))` is not an image name", "write NAME, NAME:TAG or NAME@DIGEST")
        }
        return text
    }

    /// As in RFC 1123, and with `_`, which Docker allows.
    static func hostname(_ text: String) throws(InputError) -> String {
        let isValid = text.split(separator: ".", omittingEmptySubsequences: false).allSatisfy { part in
            (1...63).contains(part.utf8.count) && part.first != "-" && part.last != "-"
                && part.utf8.allSatisfy { $0.isLetterOrDigit || "-_".utf8.contains($0) }
        }
        guard isValid, text.utf8.count <= 253 else {
            throw InputError(
                "`\(text.prefix(80))` is not a hostname",
                "allowed are letters, digits, `-` and `_`, 1 to 63 between two dots")
        }
        return text
    }

    static func user(_ text: String) throws(InputError) -> String {
        guard (1...255).contains(text.utf8.count), !text.utf8.contains(where: { $0 <= 0x20 }) else {
            throw InputError("`\(text.prefix(80))` is not a user", "write NAME, UID or UID:GID")
        }
        return text
    }

    static func directory(_ text: String) throws(InputError) -> String {
        guard ComposeMounts.isPath(text) else {
            throw InputError("working directory `\(text.prefix(80))` is not an absolute path", "begin it with `/`")
        }
        return text
    }

    /// `always`, `on-failure:2`
    package static func setRestart(_ text: String, of app: inout AppSpecification) throws(InputError) {
        let prefix = "on-failure:"
        guard let policy = text.hasPrefix(prefix) ? .onFailure : RestartPolicy(rawValue: text) else {
            let allowed = RestartPolicy.allCases.map { "`\($0.rawValue)`" }.joined(separator: ", ")
            throw InputError("restart policy `\(text)` is unknown", "allowed are \(allowed)")
        }
        let count = text.hasPrefix(prefix) ? try attempts(String(text.dropFirst(prefix.count))) : 0
        app.restart = policy
        app.options.restartLimits = count > 0 || policy == .never ? RestartLimits(attempts: count) : nil
    }

    /// As for Docker, 0 is no limit.
    static func attempts(_ text: String) throws(InputError) -> Int64 {
        guard let count = Int64(text), (0...RestartLimits.attemptLimit).contains(count) else {
            throw InputError(
                "`\(text.prefix(40))` is no number of restarts",
                "write 1 to \(RestartLimits.attemptLimit), or 0 for no limit")
        }
        return count
    }

    /// Of `deploy.restart_policy`. Docker Compose also takes the words of `restart`.
    static func condition(_ text: String) throws(InputError) -> RestartPolicy {
        guard let policy = ["none": .never, "any": .always][text] ?? RestartPolicy(rawValue: text) else {
            throw InputError("the condition `\(text.prefix(40))` is unknown", "allowed are none, on-failure and any")
        }
        return policy
    }

    static func checkNetwork(_ app: AppSpecification) throws(InputError) {
        guard app.network == .host else { return }
        guard app.move == .never else {
            throw InputError(
                "an app with `network_mode: host` can't be moved", "add the label `poise.move: never`")
        }
    }

    static func network(_ text: String) throws(InputError) -> NetworkMode {
        if ["bridge", "default"].contains(text) { return .site }
        guard text == "host" else {
            throw InputError(
                "network mode `\(text.prefix(80))` is not supported",
                "there are `bridge`, `host` and `service:NAME`. Run this one with `docker compose up` on its device")
        }
        return .host
    }

    /// Bytes of an app's encoding: a message must hold it.
    private static let encodedLimit = 64 << 10

    package static func checkSize(_ app: AppSpecification) throws(InputError) {
        guard app.ports.count <= AppSpecification.listLimit else {
            throw InputError(
                "\(app.ports.count) ports are published", "at most \(AppSpecification.listLimit) are allowed")
        }
        if let file = app.files.first(where: { !DeviceMapping.isValid(target: $0.path) }) {
            throw InputError(
                "`\(file.path.prefix(80))` is not a path for a file in the container",
                "write an absolute path without `..`, such as /etc/app.conf")
        }
        let bytes = app.encoded.count
        guard bytes <= encodedLimit else {
            throw InputError(
                "the app's description has \(bytes) bytes",
                "at most \(encodedLimit) are allowed: put long values into files or into the image")
        }
    }
}

extension UInt8 {
    /// Whether it is one of 0-9, A-Z and a-z in ASCII.
    var isLetterOrDigit: Bool {
        (0x30...0x39).contains(self) || (0x41...0x5A).contains(self) || (0x61...0x7A).contains(self)
    }
}
