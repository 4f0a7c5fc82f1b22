public import Contracts

/// The changes of a group's folders between two moments. A standby takes all of them or none.
public struct Round: ByteCodable, Hashable {
    public struct Part: ByteCodable, Hashable {
        public var app: String
        public var name: String
        /// The replica's state before the round.
        public var earlier: Digest
        /// A stream of ``FileChange`` for a staged replica. It may be empty.
        public var changes: [UInt8]

        public init(app: String, name: String, earlier: Digest, changes: [UInt8]) {
            self.app = app
            self.name = name
            self.earlier = earlier
            self.changes = changes
        }

        /// The replica's state after the round.
        public var state: Digest { changes.isEmpty ? earlier : earlier.following(changes) }

        public func encode(to writer: inout ByteWriter) {
            writer.text(app)
            writer.text(name)
            writer.value(earlier)
            writer.byteString(changes)
        }

        public init(from reader: inout ByteReader) throws {
            app = try reader.text("an app's name", limit: AppSpecification.nameLimit)
            name = try reader.text("the name of a part", limit: 8_192)
            earlier = try reader.value()
            changes = try reader.byteString("changes of files", limit: Round.byteLimit)
        }
    }

    /// Of its encoding.
    public static let byteLimit = 8 << 20
    /// More bytes of changes go as a snapshot. The scanner's last piece still fits into the rest.
    public static let changeLimit = 5 << 20

    public var parts: [Part]

    public init(parts: [Part]) { self.parts = parts }

    /// Each once, in ascending order.
    public var apps: [String] { Set(parts.map(\.app)).sorted() }

    public func encode(to writer: inout ByteWriter) { writer.list(parts) }

    public init(from reader: inout ByteReader) throws { parts = try reader.list("the parts of a round", limit: 4_096) }
}

/// The rounds that this device has confirmed as a synchronous standby, until they are on its disk.
///
/// The standby on the disk is always the app at one earlier moment. With the rounds in memory it is complete, and that
/// knowledge ends with the process, as the rounds do.
public struct StandbyRounds: Sendable {
    public enum Answer: Equatable, Sendable {
        case accepted
        /// These apps must be opened first.
        case notOpen([String])
        /// The round doesn't continue what this device has, or this device is taking an app over.
        case rejected
        /// migrator is about to end, and could no longer write the round. Its successor can.
        case later
    }

    /// What is to be committed to a standby on the disk.
    public struct Unwritten: Sendable {
        /// Of all parts, after the changes.
        public var states: [String: Digest]
        public var changes: [String: MergedRounds] = [:]

        public var bytes: Int { changes.values.reduce(0) { $0 + $1.bytes } }
    }

    private var open: [String: Unwritten] = [:]
    private var complete: Set<String> = []
    private var doubted: Set<String> = []
    private var takenOver: Set<String> = []
    private var isEnding = false

    public init() {}

    public var appsWithUnwrittenRounds: [String] { open.filter { !$0.value.changes.isEmpty }.keys.sorted() }
    public func unwrittenBytes(of app: String) -> Int { open[app]?.bytes ?? 0 }

    /// Lets rounds continue from the standby on the disk, which has these states.
    public mutating func open(_ app: String, at states: [String: Digest]) {
        if open[app] == nil { open[app] = Unwritten(states: states) }
    }

    /// A round that has arrived before is accepted again.
    ///
    /// - Throws: if its changes make no sense. Nothing is kept of it then.
    public mutating func receive(_ round: Round) throws -> Answer {
        let apps = round.apps
        guard takenOver.isDisjoint(with: apps) else { return .rejected }
        guard !isEnding else { return .later }
        let missing = apps.filter { open[$0] == nil }
        guard missing.isEmpty else { return .notOpen(missing) }
        for app in apps {
            let names = round.parts.filter { $0.app == app }.map(\.name)
            guard names.sorted() == open[app]?.states.keys.sorted() else { return .rejected }
        }
        var new: [(part: Round.Part, state: Digest, changes: MergedRounds.CheckedRound)] = []
        for part in round.parts {
            let state = part.state
            guard open[part.app]?.states[part.name] != state else { continue }
            guard open[part.app]?.states[part.name] == part.earlier else { return .rejected }
            new.append((part, state, try MergedRounds.CheckedRound(part.changes)))
        }
        for (part, state, changes) in new {
            open[part.app]?.states[part.name] = state
            open[part.app]?.changes[part.name, default: MergedRounds()].append(changes)
        }
        complete.formUnion(apps)
        return .accepted
    }

    /// Hands the rounds so far over to be written. If that fails, ``lose(_:)`` must follow.
    ///
    /// - Parameter closes: whether something else may change the standby next, so that it must be opened again.
    /// - Returns: nil if there are none.
    public mutating func takeUnwritten(of app: String, closes: Bool) -> Unwritten? {
        guard let unwritten = open[app] else { return nil }
        open[app] = closes ? nil : Unwritten(states: unwritten.states)
        return unwritten.changes.isEmpty ? nil : unwritten
    }

    /// Accepts no further round.
    ///
    /// - Returns: the apps whose rounds may not be on the disk yet.
    public mutating func end() -> [String] {
        isEnding = true
        return open.keys.sorted()
    }

    public mutating func lose(_ app: String) {
        open[app] = nil
        complete.remove(app)
    }

    /// A snapshot has become the standby. It is newer than every round, and than any attempt to take the app over.
    public mutating func noteSnapshot(of app: String) {
        complete.insert(app)
        doubted.remove(app)
        takenOver.remove(app)
    }

    /// Has the next snapshot compare all blocks, because the disk may have damaged some.
    public mutating func doubt(_ app: String) { doubted.insert(app) }

    /// Whether a source may take a file for equal without reading it.
    public func isTrusted(_ app: String) -> Bool { isComplete(app) && !doubted.contains(app) }

    /// Confirms no further round, so that the app's earlier device can confirm no further write.
    public mutating func beginTakeover(of app: String) { takenOver.insert(app) }

    /// Whether this process has all rounds of the app that this device has ever confirmed.
    public func isComplete(_ app: String) -> Bool { complete.contains(app) }
}

/// Several rounds of one folder as the changes of one snapshot, without those that a later one has overwritten.
///
/// Each round numbers its files anew, and finds them at the paths that they had after the round before. A staged
/// replica finds them only at the paths of its last commit. So files get numbers here that last for all rounds.
public struct MergedRounds: Sendable {
    /// A round that opens each file before it uses it.
    public struct CheckedRound: Sendable {
        fileprivate let changes: [FileChange]

        public init(_ bytes: [UInt8]) throws {
            var frames = FrameReader<FileChange>()
            changes = try frames.read(bytes)
            try frames.finish()
            var opened: Set<UInt32> = []
            for change in changes {
                let isValid =
                    switch change {
                    case .open(let file, _): opened.insert(file).inserted
                    case .write(let file, _, _), .resize(let file, _), .file(_, let file): opened.contains(file)
                    case .close: false
                    case .remove, .folder, .link, .node, .attributes: true
                    }
                guard isValid else { throw ByteCodingError.invalid(what: "a round", value: "a file that isn't open") }
            }
        }
    }

    private struct Position: Hashable {
        var file: UInt32
        var offset: Int64
    }

    /// An estimate of the memory of a change, without the content that it writes.
    private static let overhead = 200

    /// An estimate of its memory.
    public private(set) var bytes = 0
    private var slots: [FileChange?] = []
    private var numbers: [TreePath: UInt32] = [:]
    private var lastNumber: UInt32 = 0
    /// The slots of the newest writes, and of the newest attributes since a name has changed.
    private var writes: [Position: Int] = [:]
    private var attributes: [TreePath: Int] = [:]

    public init() {}

    public var changes: some Sequence<FileChange> { slots.lazy.compactMap { $0 } }

    public mutating func append(_ round: CheckedRound) {
        var own: [UInt32: UInt32] = [:]
        var placed: [TreePath: UInt32] = [:]
        for change in round.changes {
            switch change {
            case .open(let file, let earlier): own[file] = number(ofFileAt: earlier)
            case .write(let file, let offset, let content):
                write(content, at: Position(file: own[file] ?? 0, offset: offset))
            case .resize(let file, let size): add(.resize(file: own[file] ?? 0, size))
            case .attributes(let path, _):
                if let slot = attributes.updateValue(slots.count, forKey: path) { slots[slot] = nil }
                add(change)
            case .file(let path, let file):
                placed[path] = own[file]
                attributes = [:]
                add(.file(path, file: own[file] ?? 0))
            case .remove, .folder, .link, .node, .close:
                attributes = [:]
                add(change)
            }
        }
        numbers.merge(placed) { $1 }
    }

    /// - Parameter path: nil for a new file.
    private mutating func number(ofFileAt path: TreePath?) -> UInt32 {
        if let known = path.flatMap({ numbers[$0] }) { return known }
        lastNumber += 1
        if let path { numbers[path] = lastNumber }
        add(.open(file: lastNumber, earlier: path))
        return lastNumber
    }

    private mutating func write(_ content: [UInt8], at position: Position) {
        if let slot = writes.updateValue(slots.count, forKey: position), case .write(_, _, let old) = slots[slot],
            old.count <= content.count
        {
            slots[slot] = nil
            bytes -= old.count
        }
        add(.write(file: position.file, offset: position.offset, content))
        bytes += content.count
    }

    private mutating func add(_ change: FileChange) {
        slots.append(change)
        bytes += Self.overhead
    }
}
