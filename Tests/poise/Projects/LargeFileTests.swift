import TestSupport
import Testing

@testable import poise

@Suite struct LargeFileTests {
    private let folder = TemporaryDirectory()

    @Test(arguments: [0, 1]) func isRefusedBeforeDockerComposeReadsIt(large: Int) throws {
        let files = ["compose.yaml", "more.yaml"].map(folder.file)
        for (index, file) in files.enumerated() {
            try Files.replace(file, by: String(repeating: "#", count: index == large ? 5 << 20 : 1))
        }
        let project = try UserProject(ProjectChoice(files: files))
        #expect(throws: Failure("\(files[large]) is larger than 1 MiB: split it into several projects")) {
            try project.resolve()
        }
    }
}
