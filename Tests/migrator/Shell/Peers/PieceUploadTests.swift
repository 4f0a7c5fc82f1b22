import Contracts
import Testing

@testable import migrator

/// Large data is sent in pieces, which can be repeated.
@Suite struct PieceUploadTests {
    /// The sender repeats a piece if the connection has broken off before the answer.
    @Test func aPieceThatArrivesAgainIsLeftOut() async throws {
        let body = UploadedBody()
        let reader = Task {
            var bytes: [UInt8] = []
            for try await chunk in body { bytes += chunk }
            return bytes
        }
        var piece = UploadPiece(upload: .zero, offset: 0, isLast: false, bytes: [])
        for number in 1...9 as ClosedRange<UInt8> {
            piece.bytes = [UInt8](repeating: number, count: Int(number))
            piece.isLast = number == 9
            for _ in 0..<3 { _ = try await body.append(piece) }
            piece.offset = piece.end
        }
        let expected = (1...9 as ClosedRange<UInt8>).flatMap { [UInt8](repeating: $0, count: Int($0)) }
        #expect(try await reader.value == expected)
    }

    @Test func aMissingPieceIsAnError() async throws {
        let body = UploadedBody()
        // The reader has ended, so that nobody waits for the data before.
        await body.end()
        let piece = UploadPiece(upload: .zero, offset: 5, isLast: true, bytes: [1])
        let problem = await #expect(throws: Problem.self) { try await body.append(piece) }
        #expect(problem?.code == "missing-piece")
    }
}
