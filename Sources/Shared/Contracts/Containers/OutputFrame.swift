/// A piece of a stream between a command and a container: a byte for its kind, three zeros, four bytes for its length, and its content.
///
/// This is how Docker sends the output of a container without a terminal. The kinds above 3 are those of Poise.
public struct OutputFrame: Hashable, Sendable {
    public enum Kind: UInt8, Sendable {
        case input
        /// In logs, the content begins with its time (RFC 3339) and a space.
        case output, errorOutput
        /// The last frame. It has the reason.
        case failure
        /// A sign of life.
        case heartbeat
        /// `APP DEVICE`: whose log follows.
        case source
        /// A sentence for the user. After `missing`, a part of the log is not there.
        case notice, missing
        /// The first frame of a session. It has the ID under which its input is sent.
        case session
        /// `ROWS COLUMNS` of the terminal.
        case size
        case inputEnd
        /// The last frame of a session. It has the exit status as text.
        case exit
    }

    /// Bytes of the content at most.
    public static let limit = 4 << 20
    public static let mediaType = "application/vnd.docker.multiplexed-stream"

    public var kind: Kind
    public var content: [UInt8]

    public init(_ kind: Kind, _ content: [UInt8] = []) { (self.kind, self.content) = (kind, content) }
    public init(_ kind: Kind, text: String) { self.init(kind, Array(text.utf8)) }

    public var text: String { String(decoding: content, as: UTF8.self) }

    public var bytes: [UInt8] {
        [kind.rawValue, 0, 0, 0] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: content.count >> $0) } + content
    }

    /// The two parts of a log's frame.
    public var logged: (time: String, text: ArraySlice<UInt8>) {
        let time = content.prefix(40).prefix { $0 != 0x20 }
        return (String(decoding: time, as: UTF8.self), content.dropFirst(time.count + 1))
    }
}

/// Cuts bytes into frames, however they arrive.
public struct OutputFrames: Sendable {
    private var rest: [UInt8] = []

    public init() {}

    /// - Returns: the frames that are complete now. Those of a kind that only a newer version knows are left out.
    public mutating func append(_ bytes: [UInt8]) throws(Problem) -> [OutputFrame] {
        rest += bytes
        var (frames, start) = ([OutputFrame](), 0)
        while rest.count - start >= 8 {
            let length = rest[start + 4..<start + 8].reduce(0) { $0 << 8 | Int($1) }
            guard length <= OutputFrame.limit else {
                throw Problem(502, "invalid-frame", "a piece of a stream has more than \(OutputFrame.limit) bytes")
            }
            let end = start + 8 + length
            guard end <= rest.count else { break }
            if let kind = OutputFrame.Kind(rawValue: rest[start]) {
                frames.append(OutputFrame(kind, Array(rest[start + 8..<end])))
            }
            start = end
        }
        rest.removeFirst(start)
        return frames
    }
}
