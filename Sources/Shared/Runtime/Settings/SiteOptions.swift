public import ArgumentParser
public import Contracts

/// Options that say which device of which site this is. Gossip and planner need the same.
public struct SiteOptions: ParsableArguments, Sendable {
    @Option(help: "This device's name in the cluster (POISE_NAME; required): a-z, 0-9 and hyphens.")
    public var name: String?

    @Option(help: "The cluster's name, the same on all devices (POISE_SITE; default poise).")
    public var site: String?

    @Option(
        name: .customLong("operator"),
        help: """
            The public half of the operator's key, the same on all devices (POISE_OPERATOR). `poise operator create` creates one.
            """)
    public var operatorKey: String?

    public init() {}
}

public struct SiteSettings: Equatable, Sendable {
    public var name: String
    public var site: String
    /// nil if it is not set.
    public var operatorKey: PublicKey?

    /// - Throws: `SettingError`.
    public init(_ options: SiteOptions, _ settings: Settings) throws {
        name = try Self.checked(
            "name",
            try settings.required(
                "name", flag: options.name, purpose: "it is this node's name in the cluster, such as pi1"))
        site = try Self.checked("site", try settings.string("site", flag: options.site, default: "poise"))
        operatorKey = try settings.optional("operator", flag: options.operatorKey).map { text in
            guard let key = PublicKey(hex: text) else {
                throw SettingError(
                    "POISE_OPERATOR (or --operator) is \"\(text.prefix(80))\": allowed are 64 hex digits, as `poise operator show` prints them"
                )
            }
            return key
        }
    }

    public static let nameRule = "1 to 63 of a-z, 0-9 and hyphens, with no hyphen at either end"

    /// Whether a node or a site can have this name.
    public static func isName(_ text: String) -> Bool {
        (1...63).contains(text.utf8.count) && text.first != "-" && text.last != "-"
            && text.utf8.allSatisfy { (0x61...0x7A).contains($0) || (0x30...0x39).contains($0) || $0 == 0x2D }
    }

    private static func checked(_ key: String, _ text: String) throws -> String {
        guard isName(text) else {
            throw SettingError(
                "\(Settings.variable(key)) (or --\(key)) is \"\(text.prefix(80))\": allowed are \(nameRule)")
        }
        return text
    }
}
