import Runtime

/// The release that `poise upgrade ADDRESS` is to fetch.
struct ReleaseRequest: Equatable {
    /// Of the release's folder, without a slash at its end.
    var address: String
    /// The operator's choice of the publisher's public key: a file of minisign, or the key's text.
    var key: String?

    /// Nil if the places are files.
    init?(_ places: [String], key: String?) throws(Failure) {
        guard key != nil || places.contains(where: Self.isAddress) else { return nil }
        guard places.count == 1, let address = places.first?.wholeMatch(of: #/(https?://[^\s?#]+?)/*/#)?.1,
            !address.hasSuffix(".run"), !address.hasSuffix("/install.sh")
        else {
            throw Failure("name one address, that of the release's folder: poise upgrade https://HOST/FOLDER")
        }
        guard key?.isEmpty != true, key.map(Self.isAddress) != true else {
            throw Failure("--key needs the publisher's public key, or its file on this device, and takes no address")
        }
        (self.address, self.key) = (String(address), key)
    }

    private static func isAddress(_ word: String) -> Bool { word.contains("://") }
}

/// A version such as 0.4.0.
struct ReleaseVersion: Comparable, CustomStringConvertible {
    private let numbers: [Int]

    /// Nil for a build that is no release.
    init?(_ text: some StringProtocol) {
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        numbers = parts.compactMap { Int($0) }
        guard numbers.count == 3, description == text else { return nil }
    }

    var description: String { numbers.map(String.init).joined(separator: ".") }

    static func < (left: Self, right: Self) -> Bool { left.numbers.lexicographicallyPrecedes(right.numbers) }
}

/// The installers that a release's list of checksums names. The list is signed, so their version is too.
struct ReleaseList {
    struct Installer: Equatable {
        var name: String
        /// SHA-256, in hexadecimal.
        var checksum: String
    }

    let version: ReleaseVersion
    /// By their CPU architectures, as in their names.
    private let installers: [String: Installer]

    /// - Parameter text: as `sha256sum` prints it.
    init(_ text: String) throws(Failure) {
        let rows = text.lines.compactMap { $0.wholeMatch(of: #/([0-9a-f]{64}) [ *](poise-([0-9.]+)-(\w+)\.run)/#) }
        guard let version = rows.first.flatMap({ ReleaseVersion($0.3) }),
            rows.allSatisfy({ $0.3 == version.description })
        else { throw Failure("its checksums don't name the installers of one version: tell its publisher") }
        self.version = version
        installers = Dictionary(
            rows.map { (String($0.4), Installer(name: String($0.2), checksum: String($0.1))) },
            uniquingKeysWith: { first, _ in first })
    }

    /// What the cluster must download; nothing if it has this version.
    ///
    /// - Parameter architectures: those of its devices.
    func installers(for architectures: Set<String>, replacing installed: ReleaseVersion) throws(Failure) -> [Installer]
    {
        guard version >= installed else {
            throw Failure(
                "the release has version \(version), which is older than this device's \(installed): check the address")
        }
        guard version > installed else { return [] }
        return try architectures.sorted().map { architecture throws(Failure) in
            guard let installer = installers[architecture] else {
                throw Failure(
                    "the release has no installer for \(Table.printable(architecture)), which a device needs: "
                        + "ask its publisher for one")
            }
            return installer
        }
    }
}
