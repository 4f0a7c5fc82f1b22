import Contracts
import Runtime

/// The project of a Compose file, named as Docker does it.
package enum ComposeProject {
    /// For a file in the root folder.
    private static let nameWithoutFolder = "default"
    /// The names of its volumes begin with it.
    private static let nameLimit = 128

    /// What Docker Compose calls the image of a service that has `build` and no `image`.
    package static func image(builtFor service: String, of project: String?) -> String {
        [project, service.lowercased()].compactMap(\.self).joined(separator: "-")
    }

    /// Whether a name is that of a service's app, or of one of its replicas.
    package static func isApp(_ name: String, of service: String, in project: String?) -> Bool {
        let service = service.lowercased()
        let number = name.dropFirst(service.count + 1).prefix { $0.isNumber }
        return [service, "\(service)-\(number)"].contains { own in
            name == AppSpecification.shortened([own, project].compactMap(\.self).joined(separator: "."))
        }
    }

    package static func validated(_ text: String) throws(InputError) -> String {
        guard (1...nameLimit).contains(text.utf8.count), text.utf8.allSatisfy(isAllowed), text.utf8.first != 0x2D,
            text.utf8.first != 0x5F
        else {
            throw InputError(
                "the project's name `\(text.prefix(80))` is not allowed",
                "it has 1 to \(nameLimit) of a-z, 0-9, `-` and `_`, and begins with a letter or digit")
        }
        return text
    }

    /// The name of a file without one: that of its folder without the characters that are not allowed.
    package static func name(ofFolder path: String) -> String {
        let allowed = (path.split(separator: "/").last ?? "").lowercased().utf8.filter(isAllowed).drop {
            $0 == 0x2D || $0 == 0x5F
        }
        return allowed.isEmpty ? nameWithoutFolder : String(decoding: allowed.prefix(nameLimit), as: UTF8.self)
    }

    private static func isAllowed(_ byte: UInt8) -> Bool {
        (0x30...0x39).contains(byte) || (0x61...0x7A).contains(byte) || byte == 0x2D || byte == 0x5F
    }
}
