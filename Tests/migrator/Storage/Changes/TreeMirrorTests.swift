import Contracts
import Glibc
import Machine
import MigratorCore
import Runtime
import TestSupport
import Testing

@testable import MigratorStorage

/// They hold with and without reflinks in the temporary folder.
@Suite(.serialized) struct TreeMirrorTests {
    private let directory = TemporaryDirectory()

    init() throws {
        try shell("mkdir -p data/album data/films mirror; cd data; echo film >films/a; seq 99999 >base.db")
        try shell("cd data; for n in 1 2 3; do echo $n >album/$n.jpg; done; touch -d 2020-01-01 * */*")
    }

    private func shell(_ script: String) throws {
        _ = try SystemProgram.run("sh", "-ec", "cd \(directory.path); \(script)")
    }

    private func open(_ source: String = "data", for purpose: FileSharing.Purpose = .reading) throws
        -> TreeMirror
    {
        let excluded: Set = [TreePath.root.appending(Array("films".utf8))]
        return try .init(of: directory.file(source), in: directory.file("mirror"), excluded: excluded, for: purpose) {
            _, _ in
        }
    }

    private func snapshot(_ mirror: TreeMirror, _ restless: RestlessFiles = .init(), late: String = ":")
        throws
    {
        mirror.review(with: restless)
        for isLive in [true, false] {
            if !isLive { try shell(late) }
            try mirror.begin(isLive: isLive)
            while try mirror.step() != nil {}
        }
        try mirror.settle()
    }

    private func expectEqual() throws {
        let list = "find . -path ./films -prune -o -printf '%p %y %m %T@\\n' | sort"
        try shell("diff -r -x films data mirror/files >&2; test ! -e mirror/files/films")
        try shell("(cd data; \(list)) >list; (cd mirror/files; \(list)) | diff list - >&2")
    }

    private var hasReflinks: Bool { (try? shell("cp --reflink data/base.db probe")) != nil }

    @Test func aChangeAfterThePauseIsHarmlessOrNoticed() throws {
        let mirror = try open()
        try snapshot(mirror)
        try expectEqual()
        try shell("cd data; echo new >base.db; rm album/1.jpg; mv album/2.jpg 2.jpg; echo >album/4.jpg")
        #expect(try mirror.changedFiles().first == nil)
        try shell("cd mirror/files; test \"$(cat album/* | xargs)\" = '1 2 3'; seq 99999 | cmp - base.db")

        try shell("echo more >>data/album/3.jpg; touch -d 2020-01-01 data/album/3.jpg")
        let changed = try mirror.changedFiles()
        #expect(changed.written.map(\.description) == (hasReflinks ? [] : ["/album/3.jpg"]))
        var restless = RestlessFiles()
        restless.recordFailure(changed, at: 0)
        try snapshot(mirror, restless)
        try expectEqual()
        try shell("echo >data/album/3.jpg; grep -q more mirror/files/album/3.jpg")
    }

    @Test func aCopyThatComesToRestIsSharedAndANewMirrorKeepsTheLinks() throws {
        let mirror = try open()
        try snapshot(mirror, late: "echo new >data/new.jpg")
        try shell("test ! data/new.jpg -ef mirror/files/new.jpg; touch -d 2020-01-01 data/new.jpg")
        try snapshot(mirror)
        if !hasReflinks { try shell("test data/new.jpg -ef mirror/files/new.jpg") }
        try shell("stat -c %z data/new.jpg >before; rm data/album/1.jpg")
        try snapshot(try open())
        try expectEqual()
        try shell("stat -c %z data/new.jpg | cmp - before")
    }

    @Test func aRollbackHasItsOwnDatabaseAndKnowsOfChangedPhotos() throws {
        let mirror = try open(for: .rollback)
        try snapshot(mirror)
        let record = try mirror.recordOfLinks()
        try shell("echo 2 1<>data/base.db; echo 9 1<>data/album/1.jpg; seq 99999 | cmp - mirror/files/base.db")
        let changed = try TreeMirror.changedFiles(in: mirror.files, since: record)
        #expect(changed.map(\.description) == (hasReflinks ? [] : ["/album/1.jpg"]))
    }

    @Test func aSingleFileIsMirroredWithoutItsNeighbours() throws {
        let mirror = try open("data/base.db")
        for _ in 1...2 {
            try snapshot(mirror, late: "echo more >>data/base.db")
            try shell(
                "cmp data/base.db mirror/files; test $(stat -c %h data/base.db) = 1; test ! -e mirror/parent/album")
        }
    }

    @Test(arguments: 1...2 as ClosedRange<UInt64>) func itFollowsAnyChangesAndNeverWritesToTheApp(seed: UInt64) throws {
        var random = SplitMix64(seed: seed)
        let names = ["a.jpg", "b.jpg", "c", "album", "album/1.jpg", "album/2.jpg", "c/1.jpg", "base.db"]
        func changes() -> String {
            let steps: [String] = (0..<5).map { _ in
                let a = names[Int(random.next() % 8)]
                let b = names[Int(random.next() % 8)]
                let write = "seq \(random.next() % 90_000) 90000"
                let steps = [
                    "\(write) >\(a)", "\(write) >>\(a)", "mv -T \(a) \(b)", "ln -fT \(a) \(b)", "rm -r \(a)",
                    "mkdir \(a)", "chmod 700 \(a)", "touch -cd @\(random.next() % 99_999) * */*",
                ]
                return steps[Int(random.next() % 8)]
            }
            return "(set +e; cd data; \(steps.joined(separator: "; ")); true) 2>/dev/null; rm -rf was; cp -r data was"
        }
        var mirror = try open()
        for round in 1...25 {
            if round % 7 == 0 { mirror = try open() }
            try shell(changes())
            try snapshot(mirror, late: "diff -r data was >&2; " + changes())
            try shell("diff -r data was >&2")
            try expectEqual()
            #expect(try mirror.changedFiles().written == [])
        }
    }
}
