import Testing

@testable import poise

@Suite struct ReleaseRulesTests {
    private let checksum = String(repeating: "ab", count: 32)

    private func request(_ line: String) throws -> ReleaseRequest? {
        let command = try UpgradeCommand.parse(line.split(separator: " ").map(String.init))
        return try ReleaseRequest(command.places, key: command.key)
    }

    private func list(_ names: String...) throws -> ReleaseList {
        try ReleaseList(names.map { "\(checksum)  \($0)\n" }.joined())
    }

    private func version(_ text: String) throws -> ReleaseVersion { try #require(ReleaseVersion(text)) }

    @Test func filesAreNoRequestForARelease() throws { #expect(try request("a.run ../b.run") == nil) }

    @Test(arguments: ["http://nas:80/a/ --key k.pub", "--key=k.pub http://nas:80/a"])
    func readsTheAddressAndTheKey(typed: String) throws {
        let read = try #require(try request(typed))
        #expect(read.address == "http://nas:80/a" && read.key == "k.pub")
    }

    @Test(arguments: [
        "http://nas/a/install.sh", "http://nas/a/poise-0.5.0-arm64.run",
        "http://nas/a http://nas/b", "http://nas/a b.run", "ftp://nas/a", "file:///a", "http://nas/a?b", "--key k.pub",
        "a.run --key k.pub", "http://nas/a --key", "http://nas/a --key http://nas/a/release.pub",
        "http://nas/a --force",
    ])
    func refusesOtherWords(typed: String) { #expect(throws: (any Error).self) { try request(typed) } }

    @Test func versionsAreComparedByTheirNumbers() throws {
        #expect(try version("0.9.12") < version("0.10.0"))
        for text in ["dev", "1.2", "1.2.3.4", "1..3", "1.2.x.3", "01.2.3", "0.3.0+1a2b3c4d"] {
            #expect(ReleaseVersion(text) == nil, "\(text)")
        }
    }

    @Test func downloadsOneInstallerForEachArchitectureOfTheCluster() throws {
        let both = try list("LICENSE", "poise-0.5.0-amd64.run", "poise-0.5.0-arm64.run", "poise-client-0.5.0-arm64.run")
        let old = try version("0.4.0")
        let wanted = ReleaseList.Installer(name: "poise-0.5.0-arm64.run", checksum: checksum)
        #expect(try both.installers(for: ["arm64"], replacing: old) == [wanted])
        #expect(try both.installers(for: ["arm64", "amd64"], replacing: old).count == 2)
        #expect(throws: Failure.self) { try list(wanted.name).installers(for: ["arm64", "amd64"], replacing: old) }
    }

    @Test func downloadsOnlyANewerVersion() throws {
        let release = try list("poise-0.5.0-arm64.run")
        #expect(try release.installers(for: ["arm64"], replacing: version("0.5.0")).isEmpty)
        #expect(throws: Failure.self) { try release.installers(for: ["arm64"], replacing: version("0.5.1")) }
    }

    @Test func aListNamesOneVersionInItsOwnFolder() {
        #expect(throws: Failure.self) { try list("poise-0.5.0-amd64.run", "poise-0.3.0-arm64.run") }
        #expect(throws: Failure.self) { try list("../poise-0.5.0-arm64.run", "LICENSE") }
    }
}
