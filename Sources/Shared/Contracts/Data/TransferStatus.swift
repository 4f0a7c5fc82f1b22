/// How far a device is with copying an app's files: an entry of migrator's `GET /transfers`.
public struct TransferStatus: Codable, Hashable, Sendable {
    public enum Kind: String, Codable, Sendable, CaseIterable {
        case move, standby, backup, restore
    }

    public var app: String
    public var kind: Kind
    public var doneBytes: Int64
    /// 0 if it is not known. It grows if the app writes meanwhile.
    public var totalBytes: Int64
    /// Nil at the beginning.
    public var bytesPerSecond: Int64?

    public init(app: String, kind: Kind, doneBytes: Int64, totalBytes: Int64, bytesPerSecond: Int64? = nil) {
        self.app = app
        self.kind = kind
        self.doneBytes = doneBytes
        self.totalBytes = totalBytes
        self.bytesPerSecond = bytesPerSecond
    }
}

/// The recent rate of a transfer. Times are monotonic milliseconds.
public struct TransferRate: Sendable {
    /// The rate is the mean of about this time.
    private static let window: Int64 = 15_000
    private static let sampleInterval: Int64 = 1_000

    private var samples: [(bytes: Int64, time: Int64)] = []
    private var done: Int64 = 0

    public init() {}

    /// - Parameter bytes: all that is done so far. Less than before means that the transfer has begun again.
    public mutating func record(_ bytes: Int64, at now: Int64) {
        if bytes < done { samples = [] }
        done = bytes
        if let last = samples.last, now - last.time < Self.sampleInterval { return }
        samples.append((bytes, now))
        while samples.count > 2, now - samples[1].time >= Self.window { samples.removeFirst() }
    }

    /// Nil in the first second. It sinks while nothing is recorded.
    public func bytesPerSecond(at now: Int64) -> Int64? {
        guard let first = samples.first, now - first.time >= Self.sampleInterval else { return nil }
        return min(done - first.bytes, Int64.max / 1_000) * 1_000 / (now - first.time)
    }
}
