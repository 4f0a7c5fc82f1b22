import Contracts
import Testing

/// Errors about a newer format tell the user which version to install, so no two formats may share a version.
@Suite struct VersionTests {
    /// Each release with its newest format. Formats 2 and 3 share a version by mistake.
    private static let releases: [(version: [Int], format: UInt32)] = [
        ([0, 1, 0], 1),  // 66eeef5
        ([0, 2, 0], 2),  // bd67364
        ([0, 2, 0], 3),  // dd11837
        ([0, 3, 0], 4),  // d9fb9085
        ([0, 4, 0], 5),  // 1bcb4f77
    ]

    private let version = poiseVersion.split(separator: ".").compactMap { Int($0) }

    @Test func theVersionIsNewerThanAllReleases() {
        #expect(version.count == 3)
        for release in Self.releases {
            #expect(release.version.lexicographicallyPrecedes(version), "raise poiseVersion in Version.swift")
        }
    }

    @Test func aNewFormatHasAVersionOfItsOwn() throws {
        let last = try #require(Self.releases.last)
        guard SiteFormat.newest != last.format else { return }
        #expect(
            SiteFormat.newest == last.format + 1,
            "a version brings one format at most: if \(poiseVersion) is released, list it here and raise poiseVersion")
        #expect(version.prefix(2) != last.version.prefix(2), "a new format needs a new minor version")
    }
}
