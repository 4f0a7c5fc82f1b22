public import Contracts

/// A block as people see it.
public struct BlockSummary: Codable, Hashable, Sendable {
    public var height: UInt64
    public var id: Digest
    public var parent: Digest
    public var builder: NodeID
    public var engine: String
    public var term: UInt64
    /// Block time, milliseconds since 1970.
    public var time: Int64
    /// The proof of the builder's draw.
    public var draw: VRFProof
    public var stateRoot: Digest
    public var bytes: Int
    /// The round that decided it, and who signed.
    public var round: UInt32
    public var signers: [NodeID]
    /// `app → node` and `app: node → node`, by the nodes' keys.
    public var assignments: [String: NodeID]
    public var moves: [MoveSummary]
    /// Their senders and summaries.
    public var transactions: [String]
    /// Nodes whose reports it holds.
    public var reports: [NodeID]

    package init(
        height: UInt64, id: Digest, parent: Digest, builder: NodeID, engine: String, term: UInt64, time: Int64,
        draw: VRFProof, stateRoot: Digest, bytes: Int, round: UInt32, signers: [NodeID], assignments: [String: NodeID],
        moves: [MoveSummary], transactions: [String], reports: [NodeID]
    ) {
        self.height = height
        self.id = id
        self.parent = parent
        self.builder = builder
        self.engine = engine
        self.term = term
        self.time = time
        self.draw = draw
        self.stateRoot = stateRoot
        self.bytes = bytes
        self.round = round
        self.signers = signers
        self.assignments = assignments
        self.moves = moves
        self.transactions = transactions
        self.reports = reports
    }

    public struct MoveSummary: Codable, Hashable, Sendable {
        public var app: String
        public var from: NodeID
        public var to: NodeID

        package init(app: String, from: NodeID, to: NodeID) {
            self.app = app
            self.from = from
            self.to = to
        }
    }
}

/// Something that has happened.
public struct SiteEvent: Codable, Hashable, Sendable {
    /// Milliseconds since 1970, by the clocks of most devices.
    public var time: Int64
    /// The app or device.
    public var subject: String
    public var text: String

    package init(time: Int64, subject: String, text: String) {
        self.time = time
        self.subject = subject
        self.text = text
    }
}

/// What makes an order unique: the answer to `GET /orders/next`.
public struct OrderNumber: Codable, Hashable, Sendable {
    public var series: Order.Series
    public var sequence: UInt64

    package init(series: Order.Series, sequence: UInt64) {
        self.series = series
        self.sequence = sequence
    }

    public func order(_ action: Order.Action, genesis: Digest) -> Order {
        Order(genesis: genesis, series: series, sequence: sequence, action: action)
    }
}
