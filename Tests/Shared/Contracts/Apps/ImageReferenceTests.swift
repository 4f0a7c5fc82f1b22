import Contracts
import Testing

@Suite struct ImageReferenceTests {
    @Test(arguments: [
        ("nginx", "nginx:latest"), ("nginx:1.27", "nginx:1.27"), ("host:5000/team/app", "host:5000/team/app:latest"),
        ("host:5000/team/app:2", "host:5000/team/app:2"), ("nginx@sha256:ab", "nginx@sha256:ab"),
        ("nginx:1.27@sha256:ab", "nginx@sha256:ab"),
    ]) func names(_ name: String, _ pullName: String) { #expect(ImageReference(name).pullName == pullName) }

    @Test func anImageIsPulledByItsDigest() {
        #expect(ImageReference("host:5000/app:2").with(digest: "sha256:ab").pullName == "host:5000/app@sha256:ab")
    }
}
