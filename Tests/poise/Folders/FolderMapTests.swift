import Contracts
import Runtime
import Testing

@testable import poise

@Suite struct FolderMapTests {
    private static let home = "\(ProjectTree.root)/attic/home"

    private func folder(_ path: String, _ stamp: String, on computer: String = "attic") -> UserFolder {
        UserFolder(computer: computer, stamp: stamp, path: path)
    }

    private func known(_ path: String, _ stamp: String, _ project: String, anchor: String) -> KnownFolder {
        KnownFolder(computer: "attic", stamp: stamp, path: path, project: project, anchor: Self.home + anchor)
    }

    private func place(_ relative: String, _ real: String, in map: FolderMap) throws -> String {
        var map = map
        return String(try map.place(of: relative, leadingTo: real) { _ in false }.trimmingPrefix(Self.home))
    }

    private func mount(_ path: String, _ place: String) -> PathMount {
        PathMount(app: "a", target: "/t", path: path, place: Self.home + place, isReadOnly: false, volume: "v")
    }

    @Test func projectsShareWhatTheyShareOnTheirComputer() throws {
        let (shop, player) = (folder("/home/shop", "1"), folder("/home/player", "2"))
        for own in [shop, player] {
            let map = FolderMap(own, of: own.path.name, known: [], inCluster: nil)
            #expect(try place("../media", "/home/media", in: map) == "/media")
        }
        let elsewhere = FolderMap(folder("/home/shop", "3", on: "cellar"), of: "other", known: [], inCluster: nil)
        #expect(!elsewhere.anchor.hasPrefix(Self.home))
    }

    @Test func aCheckoutAndItsNeighboursFindTheProjectsData() throws {
        let checkout = FolderMap(folder("/tmp/clone", "2"), of: "shop", known: [], inCluster: Self.home + "/shop")
        #expect(try place("data", "/tmp/clone/data", in: checkout) == "/shop/data")
        let beside = FolderMap(
            folder("/tmp/backup", "3"), of: "backup", known: [known("/tmp/clone", "2", "shop", anchor: "/shop")],
            inCluster: nil)
        #expect(try place("../clone/data", "/tmp/clone/data", in: beside) == "/shop/data")
    }

    @Test func twoFoldersOfOneNameShareDataOnlyAsCheckoutsOfTheSameServices() {
        let (first, second) = (known("/home/x/app", "1", "app", anchor: "/x/app"), folder("/home/y/app", "2"))
        let checkout = FolderMap(second, of: "app", known: [first], inCluster: first.anchor)
        #expect(checkout.anchor == first.anchor && checkout.firstCheckout == first.path)
        let other = FolderMap(second, of: "app", known: [first], inCluster: first.anchor, hasSameServices: false)
        #expect(other.anchor == Self.home + "/y/app" && other.firstCheckout == nil)
        let both = [first, known("/home/y/app", "2", "app", anchor: "/y/app")]
        #expect(FolderMap(second, of: "app", known: both, inCluster: first.anchor).anchor == other.anchor)
    }

    @Test func soDoThoseOfAClient() {
        let first = known("/home/x/app", "1", "app", anchor: "/x/app")
        var second = folder("/home/y/app", "2")
        second.copy = "/run/copy"
        let checkout = FolderMap(second, of: "app", known: [first], inCluster: first.anchor)
        #expect(checkout.anchor == first.anchor && checkout.firstCheckout == nil)
        let other = FolderMap(second, of: "app", known: [first], inCluster: first.anchor, hasSameServices: false)
        #expect(other.anchor == Self.home + "/y/app")
    }

    @Test func aRenamedFolderKeepsItsDataAndANewOneUnderItsOldNameHasOther() throws {
        var renamed = known("/home/store", "1", "shop", anchor: "/shop")
        #expect(
            FolderMap(folder("/home/store", "1"), of: "store", known: [renamed], inCluster: nil).anchor
                == renamed.anchor)
        (renamed.project, renamed.formerProjects) = ("store", ["shop"])
        let new = FolderMap(folder("/home/shop", "2"), of: "shop", known: [renamed], inCluster: renamed.anchor)
        #expect(new.anchor == Self.home + "/shop~2")
    }

    @Test func whatCannotBeToldApartIsRefused() throws {
        try FolderMap.check(
            [mount("/a/data", "/x/data")], against: [mount("/a/data/inner", "/x/data/inner"), mount("/b", "/y")])
        let others = [mount("/b/data", "/x/data"), mount("/a", "/y"), mount("/a/data", "/y")]
        for other in others {
            #expect(throws: InputError.self) { try FolderMap.check([mount("/a/data", "/x/data")], against: [other]) }
        }
        #expect(throws: InputError.self) {
            try FolderMap.check(
                [mount("/a/caf\u{E9}", "/caf\u{E9}")], against: [mount("/a/cafe\u{301}", "/cafe\u{301}")])
        }
        let map = FolderMap(folder("/home/shop", "1"), of: "shop", known: [], inCluster: nil)
        #expect(throws: InputError.self) { try place("../../../etc", "/etc", in: map) }
    }
}
