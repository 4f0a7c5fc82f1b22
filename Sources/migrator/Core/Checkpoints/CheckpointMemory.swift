import OCICore

/// The memory of a process, as a checkpoint describes it.
///
/// CRIU puts the memory in its place from inside the process, where it still has the rights of the device's root. So no
/// memory may come to the place where CRIU's code is, and CRIU must not write where the checkpoint wants.
public struct CheckpointMemory {
    private struct Area {
        static let isVDSO: UInt32 = 1 << 3
        static let isPrivate: UInt32 = 1 << 9
        static let isAsynchronousIO: UInt32 = 1 << 13
        /// Not an area, but a part of one that can't be used. These come last.
        static let isGuard: UInt32 = 1 << 16

        let range: Range<UInt64>
        let status: UInt32
        var size: UInt64 { range.upperBound - range.lowerBound }

        init?(_ message: ProtobufMessage) {
            guard let start = message.longNumber(1), let end = message.longNumber(2), start < end,
                let status = message.number(7)
            else { return nil }
            range = start..<end
            self.status = status
        }
    }

    /// The functions that the kernel gives each process: see ``CheckpointVDSO``.
    public let vdso: Range<UInt64>?

    /// - Parameter image: a file `mm-….img`.
    /// - Returns: nil if CRIU can't restore the memory safely.
    public init?(_ image: [UInt8]) {
        guard let messages = CheckpointImages.messages(image[min(8, image.count)...]), messages.count == 1,
            let entries = messages[0].messages(14), let rings = messages[0].messages(16)
        else { return nil }
        let areas = entries.compactMap(Area.init)
        let ordinary = areas.prefix { $0.status & Area.isGuard == 0 }
        guard areas.count == entries.count, areas[ordinary.endIndex...].allSatisfy({ $0.status & Area.isGuard != 0 }),
            Self.haveRoomBetween(ordinary)
        else { return nil }
        // CRIU moves these to the addresses in a second list.
        let ringAreas = ordinary.filter { $0.status & Area.isAsynchronousIO != 0 }
        guard
            rings.allSatisfy({ ring in
                ringAreas.contains { ring.longNumber(1) == $0.range.lowerBound && ring.longNumber(3) == $0.size }
            })
        else { return nil }
        let vdso = ordinary.filter { $0.status & Area.isVDSO != 0 }
        guard vdso.count <= 1, vdso.allSatisfy({ $0.status & Area.isPrivate != 0 && $0.size < 1 << 20 }) else {
            return nil
        }
        self.vdso = vdso.first?.range
    }

    /// Whether the areas are in order, and CRIU's code fits between two of them.
    ///
    /// CRIU looks for a free place from the lowest address on. Version 4.2 takes the last area for free if there is no
    /// room before it. Until then CRIU has the contents of all areas at another place, which must fit there, too.
    private static func haveRoomBetween(_ areas: ArraySlice<Area>) -> Bool {
        var (end, size, largestGap): (UInt64, UInt64, UInt64) = (0, 0, 0)
        for area in areas {
            guard area.range.lowerBound >= end else { return false }
            largestGap = max(largestGap, area.range.lowerBound - end)
            size += area.size
            end = area.range.upperBound
        }
        let ownMemory: UInt64 = 16 << 30
        return largestGap > ownMemory && largestGap - ownMemory > size
    }

    /// Where the pages of a part of the memory are.
    ///
    /// - Parameter map: a file `pagemap-….img`.
    /// - Returns: the number of the file `pages-….img`, and the place of each page in it; nil if not all pages are
    ///   there.
    public static func findPages(
        of memory: Range<UInt64>, in map: [UInt8], pageSize: UInt64
    ) -> (file: UInt32, places: [Int])? {
        guard let messages = CheckpointImages.messages(map[min(8, map.count)...]), let file = messages.first?.number(1)
        else { return nil }
        var (end, used): (UInt64, UInt64) = (0, 0)
        var places: [Int] = []
        for entry in messages.dropFirst() {
            guard let start = entry.longNumber(1), let count = entry.longNumber(5), let flags = entry.number(4),
                start >= end, start < 1 << 60, count < 1 << 40, used < 1 << 40
            else { return nil }
            end = start + count * pageSize
            let isInFile = flags & 4 != 0
            for address in stride(
                from: max(start, memory.lowerBound), to: min(end, memory.upperBound), by: Int(pageSize))
            {
                guard isInFile else { return nil }
                places.append(Int(used * pageSize + address - start))
            }
            if isInFile { used += count }
        }
        return UInt64(places.count) * pageSize == memory.upperBound - memory.lowerBound ? (file, places) : nil
    }
}
