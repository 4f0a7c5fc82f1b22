/// A change of the chain's state: the payload of a `transaction` message. Blocks contain the signed message.
public enum Transaction: ByteCodable, Hashable {
    /// Maximum number of apps in one order.
    public static let submissionLimit = 256

    /// An order of the operator. Any member may send it.
    case order(SignedOrder)
    /// The sender joins with an invitation.
    case join(Join)
    /// The sender, a member since this height, leaves. Its apps are moved away first.
    case leave(since: UInt64)
    /// The sender goes on with another key.
    case rotation(KeyRotation)
    /// Proof that a member voted twice.
    case evidence(Evidence)
    /// The result of a placement or move on the sender's device.
    case receipt(Receipt)
    /// Lets somebody see the site, or no longer. Since format 2.
    case viewer(Viewer)
    /// The sender has told the operator what is wrong, or no longer. Since format 2.
    case notices(Notices)
    /// The sender has ended a chore. Since format 3.
    case chore(ChoreResult)
    /// The sender's gossip hears nothing from a neighbour. Since format 3.
    case call(Call)

    public func encode(to writer: inout ByteWriter) {
        switch self {
        case .receipt(let receipt): writer.values(UInt8(3), receipt)
        case .order(let order): writer.values(UInt8(4), order)
        case .join(let join): writer.values(UInt8(5), join)
        case .leave(let since): writer.values(UInt8(6), since)
        case .evidence(let evidence): writer.values(UInt8(7), evidence)
        case .rotation(let rotation): writer.values(UInt8(8), rotation)
        case .viewer(let viewer):
            writer.require(.viewers)
            writer.values(UInt8(9), viewer)
        case .notices(let notices):
            writer.require(.viewers)
            writer.values(UInt8(10), notices)
        case .chore(let result):
            writer.require(.chores)
            writer.values(UInt8(11), result)
        case .call(let call):
            writer.require(call.cause == .delay ? .delayCalls : .quietClusters)
            writer.values(UInt8(12), call)
        }
    }

    public init(from reader: inout ByteReader) throws {
        switch try reader.integer(UInt8.self) {
        case 3: self = .receipt(try reader.value())
        case 4: self = .order(try reader.value())
        case 5: self = .join(try reader.value())
        case 6: self = .leave(since: try reader.integer())
        case 7: self = .evidence(try reader.value())
        case 8: self = .rotation(try reader.value())
        case 9 where reader.supports(.viewers):
            reader.require(.viewers)
            self = .viewer(try reader.value())
        case 10 where reader.supports(.viewers):
            reader.require(.viewers)
            self = .notices(try reader.value())
        case 11 where reader.supports(.chores):
            reader.require(.chores)
            self = .chore(try reader.value())
        case 12 where reader.supports(.quietClusters):
            let call: Call = try reader.value()
            guard call.cause != .delay || reader.supports(.delayCalls) else {
                throw ByteCodingError.invalid(what: "a call's cause", value: "\(call.cause.rawValue)")
            }
            reader.require(call.cause == .delay ? .delayCalls : .quietClusters)
            self = .call(call)
        case let other: throw ByteCodingError.invalid(what: "a transaction's kind", value: "\(other)")
        }
    }
}
