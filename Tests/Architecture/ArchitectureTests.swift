import Foundation
import Testing

/// The rules, on the repository.
@Suite struct ArchitectureTests {
    private static let tree = Result { try SourceTree.files("Sources") }
    private static let tests = Result { try SourceTree.files("Tests") }
    private let sources: [SourceFile]

    init() throws { sources = try Self.tree.get() }

    private func expectNone(_ violations: [String]) {
        #expect(violations.isEmpty, "\(violations.joined(separator: "\n"))")
    }

    @Test("There is a tree to check")
    func tree() {
        for folder in Array(Architecture.pureImports.keys) + Architecture.folderImports.keys {
            #expect(sources.contains { $0.path.hasPrefix(folder) }, "\(folder) is empty: the rules look elsewhere")
        }
        #expect(sources.count > 50)
    }

    @Test("Cores and the pure modules of Shared import nothing that could do input or output")
    func imports() { expectNone(Architecture.impureImports(sources)) }

    @Test("The command, planner's service and what watches the site don't know each other")
    func folderImports() { expectNone(Architecture.crossingImports(sources)) }

    @Test("No service links the command")
    func command() throws {
        let manifest = try String(contentsOf: SourceTree.root.appendingPathComponent("Package.swift"), encoding: .utf8)
        expectNone(Architecture.linkersOfCommand(in: manifest))
        let linked = manifest.replacing(#"core: "GossipCore"),"#, with: #"core: "GossipCore", ["Compose"]),"#)
        #expect(Architecture.linkersOfCommand(in: linked).count == 1)
    }

    @Test("Each check of a format names a feature")
    func formats() { expectNone(Architecture.numberedFormats(sources)) }

    @Test("Cores use no clock, chance, concurrency, floating point or output, and don't trap on input")
    func symbols() { expectNone(Architecture.impureSymbols(sources)) }

    @Test("Services ask only those that they may know, through their clients")
    func dataFlow() {
        expectNone(DataFlow.strayClients(sources))
    }

    @Test("No part of migrator gets the whole service")
    func narrowParts() {
        #expect(sources.contains { $0.code.contains("class MigratorService") })
        expectNone(Architecture.wholeServiceUsers(sources))
    }

    @Test("Files and functions are of a size to be read")
    func sizes() { expectNone(Architecture.oversized(sources)) }

    @Test("No task is woken or cancelled under a lock")
    func wakers() { expectNone(Architecture.wakersUnderLock(sources)) }

    @Test("No shipped code can do without a safety check")
    func safetyChecks() {
        #expect(sources.contains { $0.path == Architecture.safetyChecks })
        expectNone(Architecture.weakenedChecks(sources))
    }

    @Test("Nothing is left for later, nothing is named for nothing")
    func tidiness() throws {
        let tests = try Self.tests.get().filter { !$0.path.hasPrefix("Tests/Architecture/") }
        #expect(!tests.isEmpty)
        expectNone(Architecture.untidy(sources + tests))
    }

    @Test("Tests lie where the files lie that they test")
    func places() throws { expectNone(Architecture.strayTests(try Self.tests.get(), sources: sources)) }

    @Test("A service's contract has the routes that it serves", arguments: Architecture.services)
    func contracts(service: String) throws {
        let documents = try SourceTree.files("Sources/\(service)", suffix: "openapi.yaml")
        let yaml = try #require(documents.first { $0.name == "openapi.yaml" }).text
        let files = sources.filter { $0.service == service }
        expectNone(ServiceContract.differences(service: service, yaml: yaml, files: files))
    }
}
