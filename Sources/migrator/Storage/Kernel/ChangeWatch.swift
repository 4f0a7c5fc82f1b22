/// What the kernel has reported about a file system. A part is nil if some of its events were lost.
public struct FileEvents: Sendable {
    public var names: [UInt64: Set<[UInt8]>]?
    public var inodes: Set<UInt64>?
    public var ranges: [UInt64: [Range<Int64>]]?
}

/// Tells what has changed in a folder. No file system is proven yet, so every scanner compares in full.
public final class ChangeWatch: Sendable {
    public init?(_ folder: OpenFile) { return nil }

    public func follow(_ inode: UInt64) {}
    public func forget(_ inode: UInt64) {}
    public func take() -> FileEvents { FileEvents() }
    public func reportMissedChange(_ path: String) {}
    public static var missedChange: String? { nil }
}
