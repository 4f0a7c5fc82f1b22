import Contracts
import Glibc
import Runtime
import TestSupport
import Testing

@testable import poise

/// Both plans, on real folders. `data` stands for the cluster's side.
@Suite struct FolderSyncTests {
    private final class Sides {
        let disk = TemporaryDirectory()
        var record: [TreePath: SyncedFile] = [:]
        var shipped: [TreePath: UInt64] = [:]
        var time: Int64 = 0

        init(_ script: String) throws {
            try run("mkdir user data; cd user; \(script)")
            try up()
        }

        func run(_ script: String) throws { try Program("sh", "-ec", "cd \(disk.path); \(script)").run() }

        /// Each file with its content.
        func files(_ side: String) -> String {
            let script = "cd \(disk.file(side)) && grep -ra '' . | cut -c3- | LC_ALL=C sort | cat -v | paste -sd ' '"
            return Program("sh", "-c", script).answer ?? ""
        }

        private func list(_ query: FolderQuery) throws -> FolderListing {
            let tree = try SyncedTree(disk.file("data"))
            var paths = Set(query.paths + query.paths.flatMap(\.journals))
            if query.isWhole { try tree.scan { path, _, _ in paths.insert(path) } }
            let entries = try paths.map { path in
                var entry = FolderListing.Entry(path, try tree.state(at: path), shipped: shipped[path] ?? 0)
                entry.isDatabase = path.name.elementsEqual("db".utf8)
                try tree.scan(path) { inner, _, _ in if inner != path { entry.count += 1 } }
                return entry
            }
            return FolderListing(entries: entries, syncedAt: time)
        }

        private func merge(_ steps: [FolderStep], from source: String, into target: String) throws {
            try run("rm -rf scratch; test ! -e \(source) || cp -a \(source) scratch")
            let merge = TreeMerge(into: try SyncedTree(disk.file(target)), from: try SyncedTree(disk.file("scratch"))) {
                [disk] in try SyncedTree(disk.file("kept"))
            }
            #expect(try merge.surprise(in: steps) == nil)
            try merge.perform(steps)
            time += 1
        }

        @discardableResult
        func up(_ choice: ShipmentPlan.Choice = .ask) throws -> ShipmentPlan {
            var state = try FolderState(at: disk.file("user"), record: record)
            let forgotten = state.forgetSyncs(after: time)
            let plan = ShipmentPlan(state, try list(ShipmentPlan.query(for: state)), choice: choice)
            guard !plan.needsAnswer else { return plan }
            try merge(plan.steps, from: "user", into: "data")
            for step in plan.steps { shipped[step.path] = step.state?.fingerprint }
            for (path, file) in forgotten.merging(plan.agreed, uniquingKeysWith: { $1 }) {
                record[path] = file
                if file?.syncedAt == 0 { record[path]?.syncedAt = time }
            }
            return plan
        }

        @discardableResult
        func down(tracked: [String] = []) throws -> FetchPlan {
            var state = try FolderState(at: disk.file("user"), record: record)
            _ = state.forgetSyncs(after: time)
            let plan = FetchPlan(
                state, try list(FolderQuery(isWhole: true)), tracked: Set(tracked.compactMap(TreePath.init(below:))))
            try merge(plan.steps, from: "data", into: "user")
            let now = try FolderState(at: disk.file("user"), record: [:])
            for path in plan.steps.map(\.path) + plan.equal { record[path] = now[path]?.from(.app) }
            return plan
        }
    }

    private func names(_ paths: [TreePath]) -> [String] { paths.map { String($0.description.dropFirst()) } }

    @Test func aChangeOnOneSideWins() throws {
        let sides = try Sides("mkdir sub; echo 1 | tee edited deleted own consumed sub/file >/dev/null")
        try sides.run("cd data; echo app >own; rm consumed; echo app >made")
        try sides.run("cd user; echo 22 >edited; rm -r deleted sub; echo 1 >\"$(printf 'raw\\377')\"")
        #expect(!(try sides.up().needsAnswer))
        #expect(sides.files("data") == "edited:22 made:app own:app rawM-^?:1")
        #expect(try sides.up().steps.isEmpty)
        try sides.down()
        #expect(sides.files("user") == sides.files("data") && sides.files("kept") == "")
        #expect(try sides.up().steps.isEmpty && sides.down().steps.isEmpty)
    }

    @Test func anEditWinsOverADeletion() throws {
        let sides = try Sides("mkdir sub; echo 1 | tee sub/edited sub/other >/dev/null")
        try sides.run("rm -r data/sub; echo 22 >user/sub/edited")
        try sides.up()
        #expect(sides.files("data") == "sub/edited:22")
    }

    @Test(arguments: [ShipmentPlan.Choice.replace, .keep])
    func neitherVersionOfAConflictIsLost(_ choice: ShipmentPlan.Choice) throws {
        let sides = try Sides("echo 1 >file")
        try sides.run("echo app >data/file; echo mine >user/file; echo new >user/other")
        #expect(names(try sides.up().conflicts) == ["file"] && sides.files("data") == "file:app")
        try sides.up(choice)
        #expect(try sides.up().steps.isEmpty)
        try sides.down()
        let (winner, loser) = choice == .keep ? ("app", "mine") : ("mine", "app")
        #expect(sides.files("data") == "file:\(winner) other:new" && sides.files("user") == sides.files("data"))
        #expect(sides.files("kept") == "file:\(loser)")
    }

    @Test(arguments: [
        "rm -r user/sub", "rm -r user", "rm -r user; sleep 0.02; mkdir user", "rm -r user/sub; echo x >user/sub",
    ])
    func whatAnAppHasWrittenGoesOnlyWithConsent(_ deletion: String) throws {
        let sides = try Sides("mkdir sub; echo 1 >sub/given")
        try sides.run("echo app >data/sub/made; \(deletion)")
        #expect(try sides.up().needsAnswer)
        try sides.up(.replace)
        #expect(!sides.files("data").contains("sub/") && sides.files("kept") == "sub/given:1 sub/made:app")
    }

    @Test func aFreshCloneDeletesAndBringsBackNothing() throws {
        let sides = try Sides("mkdir setup; echo 1 | tee edited own untracked consumed setup/script >/dev/null")
        try sides.run(
            "cd data; echo app >new; mv new own; rm -r consumed setup; cd ../user; rm untracked; echo 22 >edited")
        sides.record = [:]
        #expect(!(try sides.up().needsAnswer))
        #expect(sides.files("data") == "edited:22 own:app untracked:1")
    }

    @Test func anEarlierStateOfTheDataGetsTheUsersEditsAgainAndKeepsItsOwn() throws {
        let sides = try Sides("echo 1 | tee settings db >/dev/null")
        let earlier = (sides.shipped, sides.time)
        try sides.run("cp -a data backup; echo 22 >user/settings; echo newer >data/db")
        try sides.up()
        try sides.down()
        for path in sides.record.keys where path.name.elementsEqual("db".utf8) {
            sides.record[path]?.syncedAt = sides.time
        }
        try sides.run("rm -r data; mv backup data")
        (sides.shipped, sides.time) = earlier
        try sides.up()
        #expect(sides.files("data") == "db:1 settings:22")
        try sides.down()
        #expect(sides.files("user") == "db:1 settings:22" && sides.files("kept") == "db:newer")
    }

    @Test func aDatabaseNeverMeetsTheJournalOfAnother() throws {
        let sides = try Sides("echo 1 >db")
        try sides.run("echo rows >data/db-wal; echo 22 >user/db")
        #expect(names(try sides.up().conflicts) == ["db"])
        try sides.up(.replace)
        #expect(sides.files("data") == "db:22" && sides.files("kept") == "db-wal:rows db:1")
        try sides.run("echo app >data/db; echo old >user/db-wal")
        #expect(names(try sides.up().withheld) == ["db-wal"] && sides.files("data") == "db:app")
    }

    @Test func aLinkOfTheAppLeadsNoFileOutOfItsData() throws {
        let sides = try Sides("mkdir sub ../outside")
        try sides.run("rmdir data/sub; ln -s ../outside data/sub; echo 1 >user/sub/file")
        #expect(names(try sides.up().conflicts) == ["sub"])
        try sides.up(.replace)
        #expect(sides.files("data") == "sub/file:1" && sides.files("outside") == "")
    }

    @Test func aFetchSparesTrackedFilesAndEdits() throws {
        let sides = try Sides("mkdir sub; echo 1 | tee tracked edited plain sub/tracked sub/plain >/dev/null")
        try sides.run("cd data; echo app | tee tracked edited plain >/dev/null; rm -r sub; echo mine >../user/edited")
        #expect(
            names(try sides.down(tracked: ["tracked", "sub/tracked"]).left) == ["edited", "tracked", "sub/tracked"])
        #expect(sides.files("user") == "edited:mine plain:app sub/tracked:1 tracked:1")
    }

    @Test func aFileThatAClientHasLeftOutIsNotDeleted() throws {
        let sides = try Sides("echo 1 | tee large small >/dev/null")
        try sides.run("rm user/*")
        let omitted = [TreePath(below: "large")].compactMap(\.self)
        let state = try FolderState(at: sides.disk.file("user"), record: sides.record, isCopy: true, omitted: omitted)
        #expect(names(Array(state.deleted)) == ["small"])
    }
}
