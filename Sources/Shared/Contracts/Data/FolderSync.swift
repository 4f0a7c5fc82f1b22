/// What a sync compares of a file, a folder or a link.
public struct FileState: ByteCodable, Hashable {
    public enum Kind: UInt8, ByteCodable {
        case file, folder, link
        /// A socket, a pipe or a device node. No sync carries it.
        case other
    }

    /// That of every folder.
    public static let folderFingerprint: UInt64 = 1

    public var kind: Kind
    public var mode: UInt32
    public var owner: UInt32
    public var group: UInt32
    /// 0 for a folder.
    public var size: Int64
    /// Of the last change of the content, in nanoseconds since 1970.
    public var time: Int64
    /// Differs if the content does; 0 if nobody has read that.
    public var fingerprint: UInt64

    public init(
        _ kind: Kind, mode: UInt32 = 0o644, owner: UInt32 = 0, group: UInt32 = 0, size: Int64 = 0, time: Int64 = 0,
        fingerprint: UInt64 = 0
    ) {
        (self.kind, self.mode, self.owner, self.group) = (kind, mode, owner, group)
        (self.size, self.time) = (size, time)
        self.fingerprint = kind == .folder ? Self.folderFingerprint : fingerprint
    }

    /// Whether nobody seems to have written to it between the two states. What is in a folder doesn't count.
    public func isUnwritten(since other: FileState) -> Bool {
        kind == other.kind && (kind == .folder || size == other.size && time == other.time)
    }

    public func hasSameRights(as other: FileState) -> Bool {
        mode == other.mode && owner == other.owner && group == other.group
    }

    public func encode(to writer: inout ByteWriter) {
        writer.values(kind, mode, owner, group, size, time, fingerprint)
    }

    public init(from reader: inout ByteReader) throws {
        (kind, mode) = (try reader.value(), try reader.integer())
        (owner, group) = (try reader.integer(), try reader.integer())
        (size, time, fingerprint) = (try reader.integer(), try reader.integer(), try reader.integer())
    }
}

/// Asks for files of a volume, a folder or a single file, whose own path is the root.
public struct FolderQuery: ByteCodable, Hashable {
    /// Files in one folder that is kept in step.
    public static let fileLimit = 2_000_000

    public var paths: [TreePath]
    /// The folders among them whose content is counted.
    public var counted: [TreePath]
    /// Whether all other files are listed too, without their fingerprints.
    public var isWhole: Bool

    public init(paths: [TreePath] = [], counted: [TreePath] = [], isWhole: Bool = false) {
        (self.paths, self.counted, self.isWhole) = (paths, counted, isWhole)
    }

    public func encode(to writer: inout ByteWriter) {
        writer.list(paths)
        writer.list(counted)
        writer.bool(isWhole)
    }

    public init(from reader: inout ByteReader) throws {
        paths = try reader.list("the files of a folder", limit: Self.fileLimit)
        counted = try reader.list("the files of a folder", limit: Self.fileLimit)
        isWhole = try reader.bool()
    }
}

/// The answer to a ``FolderQuery``.
public struct FolderListing: ByteCodable, Hashable {
    public struct Entry: ByteCodable, Hashable {
        public var path: TreePath
        /// Nil if nothing is there.
        public var state: FileState?
        /// The fingerprint of what any user's folder has last shipped to this path; 0 if none has.
        public var shipped: UInt64
        /// Of a counted folder: how many files and folders it has, at any depth.
        public var count: UInt32 = 0
        /// Whether it is a database of SQLite. Then the listing also has its journals.
        public var isDatabase = false

        public init(_ path: TreePath, _ state: FileState?, shipped: UInt64 = 0) {
            (self.path, self.state, self.shipped) = (path, state, shipped)
        }

        public func encode(to writer: inout ByteWriter) {
            writer.values(path, shipped, count, isDatabase)
            writer.optional(state)
        }

        public init(from reader: inout ByteReader) throws {
            (path, shipped) = (try reader.value(), try reader.integer())
            (count, isDatabase, state) = (try reader.integer(), try reader.bool(), try reader.optional())
        }
    }

    public var entries: [Entry]
    /// Grows with each merge, and is stored with the files. So it is smaller after a restore, or a failover that has
    /// lost writes.
    public var syncedAt: Int64
    /// Whether it is a volume from before format 6 of which nobody knows what was shipped into it.
    public var lacksHistory = false
    /// Whether Docker has `userns-remap`, so that owners have other numbers than in the user's folder.
    public var shiftsOwners = false

    public init(entries: [Entry] = [], syncedAt: Int64 = 0) { (self.entries, self.syncedAt) = (entries, syncedAt) }

    public func encode(to writer: inout ByteWriter) {
        writer.list(entries)
        writer.values(syncedAt, lacksHistory, shiftsOwners)
    }

    public init(from reader: inout ByteReader) throws {
        entries = try reader.list("the files of a folder", limit: FolderQuery.fileLimit)
        (syncedAt, lacksHistory, shiftsOwners) = (try reader.integer(), try reader.bool(), try reader.bool())
    }
}

/// One change that a sync makes on either side.
public struct FolderStep: ByteCodable, Hashable {
    public enum Action: UInt8, ByteCodable {
        /// Changes no file.
        case note
        /// Puts there what has come with the steps. Of a folder that exists, it takes only the owner and the mode.
        case write
        /// With all that is in it.
        case remove
        /// Gives it the owner, the mode and the time of ``FolderStep/state``.
        case setAttributes
    }

    public var path: TreePath
    public var action: Action
    /// What the sender has there. Its fingerprint counts as shipped afterwards.
    public var state: FileState?
    /// What the receiver had when the step was planned.
    public var expected: FileState?
    /// Whether what is there is set aside. Then that may be anything.
    public var keeps: Bool

    public init(_ action: Action, _ path: TreePath, _ state: FileState?, expected: FileState?, keeps: Bool = false) {
        (self.path, self.action, self.state, self.expected, self.keeps) = (path, action, state, expected, keeps)
    }

    public func encode(to writer: inout ByteWriter) {
        writer.values(path, action, keeps)
        writer.optional(state)
        writer.optional(expected)
    }

    public init(from reader: inout ByteReader) throws {
        (path, action, keeps) = (try reader.value(), try reader.value(), try reader.bool())
        (state, expected) = (try reader.optional(), try reader.optional())
    }
}

/// Changes files of a volume, a folder or a single file.
public struct FolderMerge: ByteCodable, Hashable {
    public enum Kind: UInt8, ByteCodable {
        /// The device has the data.
        case change
        /// The device gets the data by these steps.
        case first
        /// Instead of steps: all that was received is written, and what that replaces is set aside.
        case overlay
    }

    public var kind: Kind
    public var steps: [FolderStep]

    public init(_ kind: Kind, steps: [FolderStep] = []) { (self.kind, self.steps) = (kind, steps) }

    public func encode(to writer: inout ByteWriter) {
        writer.value(kind)
        writer.list(steps)
    }

    public init(from reader: inout ByteReader) throws {
        (kind, steps) = (try reader.value(), try reader.list("the changes of a folder", limit: FolderQuery.fileLimit))
    }
}

extension TreePath {
    /// SQLite applies such a file to whatever database has its name. So they travel together, or not at all.
    private static let journalSuffixes = ["-wal", "-shm", "-journal"].map { Array($0.utf8) }

    /// The journals that it would have as a database.
    public var journals: [TreePath] { self == .root ? [] : Self.journalSuffixes.map { parent.appending(name + $0) } }

    /// The database whose journal it would be.
    public var database: TreePath? {
        let name = name
        guard let suffix = Self.journalSuffixes.first(where: { name.suffix($0.count).elementsEqual($0) }) else {
            return nil
        }
        let own = Array(name.dropLast(suffix.count))
        return "..".utf8.starts(with: own) ? nil : parent.appending(own)
    }
}
