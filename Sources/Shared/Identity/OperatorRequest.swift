public import Contracts

/// What the operator asks of one device directly, without the chain, such as a command in an app.
///
/// It names the device and one of its tickets, so it can't be used elsewhere, or twice.
public struct OperatorRequest: FieldCodable, Hashable {
    /// The header fields with its encoding and with the signature, both in base 64.
    public static let headerNames = ["Poise-Request", "Poise-Signature"]
    /// Bytes of its encoding at most: it must fit into the head of an HTTP request.
    public static let limit = 8_192

    public var node: NodeID
    public var ticket: String
    public var action: String
    /// Empty if it is about the device itself.
    public var app: String
    public var arguments: [String]

    public init(node: NodeID, ticket: String, action: String, app: String, arguments: [String]) {
        self.node = node
        self.ticket = ticket
        self.action = action
        self.app = app
        self.arguments = arguments
    }

    public static let fields = ByteFields(
        domain: "poise/operator-request/1", Self.init(node:ticket:action:app:arguments:), .value(\.node),
        .text(\.ticket, "a ticket", limit: 64), .text(\.action, "an action", limit: 64),
        .text(\.app, "an app's name", limit: AppSpecification.nameLimit),
        .texts(\.arguments, "the arguments", limit: limit, each: limit))

    /// - Throws: `Problem` 400 if it is too long.
    public func headers(signedWith key: SigningKey) throws(Problem) -> [(name: String, value: String)] {
        let bytes = encoded
        guard bytes.count <= Self.limit else {
            throw Problem(400, "too-long", "the command has more than \(Self.limit) bytes: put it into a script")
        }
        return zip(Self.headerNames, [bytes, key.sign(bytes).bytes]).map { ($0, Base64Bytes.encode($1)) }
    }

    /// The request that these header fields have. The caller must still check its node, ticket and action.
    ///
    /// - Throws: `Problem` 403 unless one of `keys` has signed it.
    public static func verified(_ header: (String) -> String?, by keys: [PublicKey]) throws(Problem) -> Self {
        let parts = headerNames.compactMap { header($0).flatMap(Base64Bytes.decode) }
        guard parts.count == 2, let signature = Signature(parts[1]),
            keys.contains(where: { $0.verifies(signature, of: parts[0]) }),
            let request = try? Self(encoded: parts[0])
        else { throw Problem(403, "not-the-operator", "only the operator may ask this of a device") }
        return request
    }
}
