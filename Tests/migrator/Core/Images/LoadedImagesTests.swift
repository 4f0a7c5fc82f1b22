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
}
