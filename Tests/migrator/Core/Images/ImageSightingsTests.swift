import Contracts
import MigratorCore
import Testing

@Suite struct ImageSightingsTests {
    private let now: Int64 = 1_790_000_000_000

    /// 1970, 1980, the date of the app's present image, the future, and none.
    @Test(arguments: [0, 315_532_801_000, 1_700_000_000_000, 1_900_000_000_000, nil] as [Int64?])
    func anImageWithoutARealDateAgesFromItsFirstSight(_ built: Int64?) {
        var sightings = ImageSightings()
        func age(of image: UInt8, after time: Int64) -> Int64 {
            let content = Digest(unchecked: [UInt8](repeating: image, count: 32))
            return sightings.observe(
                content, named: "wiki", built: built, previousBuild: 1_700_000_000_000, at: now + time)
        }
        #expect(age(of: 1, after: 0) == 0)
        #expect(age(of: 1, after: 500) == 500)
        #expect(age(of: 2, after: 600) == 0)
        #expect(age(of: 2, after: 700) == 100)
    }

    @Test func aRealDateCounts() {
        var sightings = ImageSightings()
        #expect(sightings.observe(.zero, named: "wiki", built: now - 900, previousBuild: 0, at: now) == 900)
        #expect(sightings.observe(.zero, named: "wiki", built: 315_532_801_000, previousBuild: 0, at: now) == 0)
    }
}
