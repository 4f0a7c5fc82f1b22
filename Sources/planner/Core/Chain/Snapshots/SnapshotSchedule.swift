/// Decides when to store a new snapshot. Snapshots make at most a fifth of the bytes that are written.
///
/// One is also due when the format has risen, so that no later start replays blocks of an earlier format.
public struct SnapshotSchedule: Hashable, Sendable {
    /// The minimum number of blocks between two snapshots.
    public static let interval: UInt64 = 500
    /// After so many bytes of blocks a snapshot doesn't wait for more blocks: a start has to read them, and they can't be deleted.
    public static let byteLimit = 4 << 20

    /// The newest snapshot's height and size; 0 without one.
    public private(set) var height: UInt64 = 0
    public private(set) var bytes = 0
    /// The size of all blocks since.
    public private(set) var blockBytes = 0
    /// The format of the newest snapshot, or else of the genesis.
    private var format: UInt32

    init(format: UInt32) { self.format = format }

    mutating func addBlock(bytes: Int) { blockBytes += bytes }

    mutating func addSnapshot(bytes: Int, height: UInt64, format: UInt32) {
        self.format = format
        self.height = height
        self.bytes = bytes
        blockBytes = 0
    }

    /// Whether to store one after this block.
    func isDue(at height: UInt64, format: UInt32, interval: UInt64) -> Bool {
        if format > self.format { return true }
        return (height >= self.height + interval || blockBytes >= Self.byteLimit) && blockBytes >= 4 * bytes
    }
}
