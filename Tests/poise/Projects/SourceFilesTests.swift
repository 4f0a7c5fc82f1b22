import Glibc
import TestSupport
import Testing

@testable import poise

@Suite struct SourceFilesTests {
    private let folder = TemporaryDirectory()

    private func files(_ contents: [String: String], chosen: [String] = []) throws -> SourceFiles {
        for (name, text) in contents {
            try Files.makeFolder(folder.file("shop/\(name)").folder)
            try Files.replace(folder.file("shop/\(name)"), by: text)
        }
        let parts = [#"{"name":"shop"}"#] + chosen.map { "file:compose=/laptop/shop/\($0)" }
        let project = try DeliveredProject(
            Array(parts.joined(separator: "\0").utf8), place: folder.file("shop"), folder: "/laptop/shop",
            file: chosen.first ?? "compose.yaml")
        return SourceFiles(of: project)
    }

    @Test func hasWhatDockerComposeReadsAndNothingElse() throws {
        let found = try files([
            "compose.yaml": """
            include: [part/more.yaml]
            services:
              web: {env_file: ["${STAGE}.env", "$ANY", ../outside.env], command: diary, labels: [poise.thing=lamp.json]}
            secrets: {key: {file: ./key}}
            """,
            "compose.override.yaml": "", ".env": "", "home.env": "", "key": "", "lamp.json": "{}", "diary": "",
            "../outside.env": "", "part/more.yaml": "services: {a: {env_file: a.env}}", "part/a.env": "",
            "part/.env": "",
        ])
        #expect(
            found.paths == [
                ".env", "compose.override.yaml", "compose.yaml", "home.env", "key", "lamp.json", "part/.env",
                "part/a.env", "part/more.yaml",
            ])
    }

    @Test func chosenFilesLeaveTheOverrideOut() throws {
        let names = ["compose.yaml", "compose.override.yaml", "prod/über.yaml"]
        let found = try files(Dictionary(uniqueKeysWithValues: names.map { ($0, "") }), chosen: [names[0], names[2]])
        #expect(found.paths == [names[0], names[2]])
    }

    @Test func aLinkInACopyGivesNoFileOfTheDevice() throws {
        folder.write([1], "secret")
        try Files.makeFolder(folder.file("shop"))
        symlink(folder.file("secret"), folder.file("shop/.env"))
        #expect(try files(["compose.yaml": ""]).paths == ["compose.yaml"])
    }
}
