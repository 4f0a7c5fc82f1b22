import Contracts
import Runtime

/// Writes the frames of several tasks into one response, each whole.
actor FrameWriter {
    /// After this time without a byte, a reader takes the other side for gone.
    static let stall = Duration.seconds(30)

    private let response: any ResponseWriter
    private var isBusy = false
    private var waiting: [CheckedContinuation<Void, Never>] = []

    init(_ response: any ResponseWriter) { self.response = response }

    func write(_ frames: [OutputFrame]) async throws { try await write(bytes: frames.flatMap(\.bytes)) }

    func write(bytes: [UInt8]) async throws {
        if isBusy { await withCheckedContinuation { waiting.append($0) } }
        isBusy = true
        defer { if waiting.isEmpty { isBusy = false } else { waiting.removeFirst().resume() } }
        try await response.write(bytes)
    }
}

extension Response {
    /// A stream of frames with heartbeats. An error becomes its last frame.
    static func frames(_ body: @escaping @Sendable (FrameWriter) async throws -> Void) -> Response {
        .stream(type: OutputFrame.mediaType) { response in
            let writer = FrameWriter(response)
            let heartbeats = Task {
                while true {
                    try await Task.sleep(for: .seconds(5))
                    // A write that is cancelled would leave half a frame.
                    try await Task { try await writer.write([OutputFrame(.heartbeat)]) }.value
                }
            }
            var last: [OutputFrame] = []
            do { try await body(writer) } catch { last = [OutputFrame(.failure, text: "\(error)")] }
            heartbeats.cancel()
            _ = await heartbeats.result
            try await writer.write(last)
        }
    }
}
