import Testing

@testable import MigratorCore

@Suite struct LoadedImagesTests {
    @Test func anImageIsRemovedADayAfterItsLastApp() {
        let hour: Int64 = 3_600_000
        var images = LoadedImages()
        images.add("web:1")
        images.add("web:2")
        #expect(images.update(needed: ["web:1", "own:1"], passed: 23 * hour) == [])
        #expect(images.update(needed: ["web:1", "own:1"], passed: hour) == ["web:2"])
        images.remove("web:2")
        #expect(images.update(needed: [], passed: 23 * hour) == [])
        #expect(images.update(needed: ["web:1"], passed: hour) == [])
        #expect(images.update(needed: [], passed: 24 * hour) == ["web:1"])
    }

    @Test func theOwnersImagesAreNeverPoisesToRemove() {
        var images = LoadedImages()
        images.add("brought")
        images.noteUse(of: "sha256:built")
        #expect(images.owns("sha256:any", names: ["brought:latest"]))
        #expect(!images.owns("sha256:any", names: ["brought:latest", "mine:1"]))
        #expect(images.owns("sha256:built", names: []) && !images.owns("sha256:built", names: ["shop-web:latest"]))
        #expect(!images.owns("sha256:foreign", names: []))
        images.adopt(unnamed: ["sha256:built", "sha256:foreign"])
        #expect(images.update(needed: [], passed: LoadedImages.keptFor) == ["brought", "sha256:built"])
    }
}
