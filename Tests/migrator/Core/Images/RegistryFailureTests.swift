import Contracts
import MigratorCore
import Testing

@Suite struct RegistryFailureTests {
    private let built = ImageDigests(content: .zero, registry: nil)
    private let pulled = ImageDigests(content: .zero, registry: "sha256:ab")

    @Test(arguments: [false, true]) func anImageOfARegistryIsNotTheNewestWithoutIt(isUnknownThere: Bool) {
        let failure = RegistryFailure(isUnknownThere: isUnknownThere, hasContainerdStore: false, used: [pulled])
        #expect(!failure.accepts(pulled, isBrought: false))
        #expect(!failure.accepts(built, isBrought: true), "it came from another device")
    }

    @Test(arguments: [false, true]) func anImageThatWasBuiltNeedsNoRegistry(isBrought: Bool) {
        let failure = RegistryFailure(isUnknownThere: false, hasContainerdStore: false, used: [built])
        #expect(failure.accepts(built, isBrought: isBrought))
    }

    @Test func withContainerdTheRegistryOrANewBuildTells() {
        func accepts(isUnknownThere: Bool, used: [ImageDigests], isBrought: Bool) -> Bool {
            RegistryFailure(isUnknownThere: isUnknownThere, hasContainerdStore: true, used: used)
                .accepts(pulled, isBrought: isBrought)
        }
        #expect(accepts(isUnknownThere: true, used: [pulled], isBrought: true))
        #expect(accepts(isUnknownThere: false, used: [], isBrought: false))
        #expect(!accepts(isUnknownThere: false, used: [], isBrought: true))
        #expect(!accepts(isUnknownThere: false, used: [pulled], isBrought: false))
    }
}
