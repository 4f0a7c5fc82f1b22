public import Contracts

/// A queued app gets a node.
public struct Assignment: FieldCodable, Hashable {
    public var app: String
    public var node: NodeID

    public init(app: String, node: NodeID) {
        self.app = app
        self.node = node
    }

    public static let fields = ByteFields(
        Self.init, .text(\.app, "an app's name", limit: AppSpecification.nameLimit), .value(\.node))
}

/// A running app goes to another node.
public struct Move: FieldCodable, Hashable {
    public var app: String
    public var from: NodeID
    public var to: NodeID
    /// See ``MoveCause/memory``. Since format 5.
    public var isForMemory: Bool

    public init(app: String, from: NodeID, to: NodeID, isForMemory: Bool = false) {
        self.app = app
        self.from = from
        self.to = to
        self.isForMemory = isForMemory
    }

    public static let fields = ByteFields(
        Self.init, .text(\.app, "an app's name", limit: AppSpecification.nameLimit), .value(\.from), .value(\.to),
        ByteField<Self, Bool>.since(5, .value(\.isForMemory), default: false))
}

/// An app is stopped, because one with a higher priority needs its memory.
public struct Preemption: FieldCodable, Hashable {
    public var app: String
    public var claimant: String

    public static let fields = ByteFields(
        Self.init(app:claimant:), .text(\.app, "an app's name", limit: AppSpecification.nameLimit),
        .text(\.claimant, "an app's name", limit: AppSpecification.nameLimit))
}

/// The assignments and moves of one block: a pure function of the state before it.
public struct Plan: FieldCodable, Hashable {
    /// At most so many assignments, and so many moves.
    public static let limit = 256

    public var assignments: [Assignment]
    public var moves: [Move]
    /// This and the next since format 5.
    public var preemptions: [Preemption]
    /// The preempted apps that start again.
    public var resumptions: [String]

    public init(
        assignments: [Assignment] = [], moves: [Move] = [], preemptions: [Preemption] = [], resumptions: [String] = []
    ) {
        self.assignments = assignments
        self.moves = moves
        self.preemptions = preemptions
        self.resumptions = resumptions
    }

    public var isEmpty: Bool { self == Plan() }

    public static let fields = ByteFields(
        Self.init, .list(\.assignments, "a plan's assignments", limit: Self.limit),
        .list(\.moves, "a plan's moves", limit: Self.limit),
        ByteField<Self, [Preemption]>.since(
            5, .list(\.preemptions, "a plan's preemptions", limit: Self.limit), default: []),
        ByteField<Self, [String]>.since(
            5, .texts(\.resumptions, "a plan's resumptions", limit: Self.limit, each: AppSpecification.nameLimit),
            default: []))
}
