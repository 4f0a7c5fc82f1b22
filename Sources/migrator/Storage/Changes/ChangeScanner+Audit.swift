import Glibc
import MigratorCore

/// The kernel's events are no stable interface. So live rounds also compare a few blocks that were not reported, and
/// get through all of them in about a day. That also brings the hashes that a listing has left out.
extension ChangeScanner {
    struct Audit {
        /// Milliseconds for one pass.
        fileprivate static let passTime: Int64 = 86_400_000
        /// The most bytes that one round reads for the audit.
        fileprivate static let roundLimit: Int64 = 32 << 20

        /// By inode, the blocks that differ from the replica. Usually their event is on its way.
        fileprivate(set) var suspects: [UInt64: [Range<Int64>]] = [:]
        /// The files that are left of this pass, and the position in the last one.
        fileprivate var inodes: [UInt64] = []
        fileprivate var offset: Int64 = 0
        /// The bytes that may be read now.
        fileprivate var credit: Int64 = 0
        /// When that was counted, in milliseconds since 1970.
        fileprivate var time: Int64 = 0

        /// These ranges are read anyway.
        mutating func acquit(_ inode: UInt64, _ ranges: [Range<Int64>]) {
            suspects[inode]?.removeAll { ranges.contains(where: $0.overlaps) }
            if suspects[inode]?.isEmpty == true { suspects[inode] = nil }
        }
    }

    /// Each live round begins with it. Between short rounds it must be called now and then, while the apps run.
    public func auditSomeBlocks() throws {
        guard watch != nil else { return }
        mode = .live
        tree.forgetOpenFolders()
        let now = options.clock()
        let elapsed = min(max(0, now - audit.time), Audit.passTime)
        audit.time = now
        let earnedKilobytes = (sizes.total / 1_024 * elapsed + Audit.passTime - 1) / Audit.passTime
        audit.credit = min(audit.credit + earnedKilobytes * 1_024, Audit.roundLimit)
        if audit.inodes.isEmpty, audit.credit > 0 {
            audit.inodes = index.byInode.values.lazy.filter { $0.hashes.size > 0 }.map(\.inode)
        }
        while audit.credit > 0, let inode = audit.inodes.last {
            guard let node = index.byInode[inode], audit.offset < node.hashes.size,
                let (place, status) = try find(node), let file = try unlessMoved({ try place.openToRead(status) })
            else {
                audit.inodes.removeLast()
                audit.offset = 0
                continue
            }
            let chunk = try reader.read(file, audit.offset..<node.hashes.size)
            var changed: [Range<Int64>] = []
            if node.hashes.knows(chunk.range) {
                changed = node.hashes.differences(chunk.pages, in: chunk.range, reader.hasher)
            } else if try node.stamp == file.status().changedAt {
                node.hashes.store(chunk.pages, in: chunk.range, reader.hasher)
            }
            if !changed.isEmpty { audit.suspects[inode, default: []] += changed }
            audit.offset += Int64(BlockHasher.chunkSize)
            audit.credit -= Int64(max(chunk.range.count, BlockHasher.pageSize))
        }
    }

    /// At the end of the pause all events have arrived. A block that is still a suspect was changed without one.
    func concludeAudit() {
        let missed = audit.suspects.keys.compactMap { index.byInode[$0] }.filter { $0.flags.contains(.sent) }
        audit.suspects = [:]
        guard let path = missed.flatMap(index.paths).first else { return }
        watch?.reportMissedChange(path.description)
        needsWalk = true
        for node in index.byInode.values where !node.flags.contains(.inPlace) {
            node.flags.insert(.inDoubt)
            markDirty(node)
        }
    }
}
