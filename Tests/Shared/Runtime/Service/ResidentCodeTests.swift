import Glibc
import Testing

@testable import Runtime

@Suite struct ResidentCodeTests {
    private func sections(of path: String) -> [Range<Int>] {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        defer { close(file) }
        return ResidentCode.sectionsInUse(of: file)
    }

    @Test func aLibrarysConstantsAreLockedButNotItsSymbols() throws {
        let maps = String(decoding: try #require(try DurableFile(path: "/proc/self/maps").read()), as: UTF8.self)
        let library = try #require(maps.split { $0.isWhitespace }.first { $0.hasSuffix("/libc.so.6") })
        let bytes = try #require(try DurableFile(path: String(library)).read())
        let locked = sections(of: String(library))
        func isLocked(_ text: String) throws -> Bool {
            let offset = try #require(bytes.firstRange(of: Array(text.utf8))).lowerBound
            return locked.contains { $0.contains(offset) }
        }
        #expect(try isLocked("No such file or directory"))
        #expect(try !isLocked("\0GLIBC_PRIVATE\0"))
    }

    @Test func aFileThatCantBeReadHasNoSections() { #expect(sections(of: "/dev/null").isEmpty) }
}
