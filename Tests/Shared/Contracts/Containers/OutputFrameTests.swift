import Contracts
import Testing

struct OutputFrameTests {
    @Test(arguments: [1, 3, 7, 100]) func dockersFramesAreFoundHoweverTheyArrive(_ size: Int) throws {
        let unknown: [UInt8] = [200, 0, 0, 0, 0, 0, 0, 1, 0x21]
        let stream =
            [1, 0, 0, 0, 0, 0, 0, 3] + Array("abc".utf8) + unknown + [2, 0, 0, 0, 0, 0, 0, 2] + Array("d\n".utf8)
        var (frames, found) = (OutputFrames(), [OutputFrame]())
        for start in stride(from: 0, to: stream.count, by: size) {
            found += try frames.append(Array(stream[start...].prefix(size)))
        }
        #expect(found == [OutputFrame(.output, text: "abc"), OutputFrame(.errorOutput, text: "d\n")])
        #expect(found[0].bytes == Array(stream.prefix(11)))
    }

    @Test func tooLongFrameIsRefused() {
        var frames = OutputFrames()
        #expect(throws: Problem.self) { try frames.append([1, 0, 0, 0, 0x7F, 0, 0, 0]) }
    }
}
