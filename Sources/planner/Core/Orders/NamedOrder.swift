public import Contracts

/// An order as a browser or program names it: the body of the page's `POST /orders/draft`.
public struct NamedOrder: Codable, Hashable, Sendable {
    /// An order that needs only an app. The page and Home Assistant offer each as a button.
    public struct Button: Sendable {
        public let name: String
        public let title: String
        public let action: @Sendable (_ app: String) -> Order.Action
        /// Whether it makes sense for an app now.
        let fits: @Sendable (AppStatus) -> Bool

        /// What a key must be allowed to do for it.
        public var right: Delegation.Actions { action("").delegable ?? [] }
    }

    public static let appButtons = [
        Button(name: "restart", title: "Restart", action: { .restart(app: $0) }, fits: { $0.phase == .running }),
        Button(
            name: "stop", title: "Stop", action: { .run(.stop, apps: [$0]) },
            fits: { [.placed, .running].contains($0.phase) }),
        Button(
            name: "start", title: "Start", action: { .run(.start, apps: [$0]) },
            fits: { $0.isStopped == true || $0.phase == .completed || $0.phase == .failed }),
    ]

    public static func buttons(for app: AppStatus) -> [Button] { appButtons.filter { $0.fits(app) } }

    public var kind: String
    public var app: String?
    public var node: NodeID?
    public var restarts: Bool?
    public var image: ImageDigests?

    public init(kind: String, app: String? = nil, node: NodeID? = nil) {
        (self.kind, self.app, self.node) = (kind, app, node)
    }

    /// - Throws: `Problem` 400 for an unknown kind, or if something is missing.
    public func action() throws(Problem) -> Order.Action {
        if let app, AppSpecification.isValid(name: app) {
            if let button = Self.appButtons.first(where: { $0.name == kind }) { return button.action(app) }
            if kind == "move" { return .move(app: app, to: node, restarts: restarts == true) }
            if kind == "update", let image { return .update(app: app, image: image) }
        }
        if let node, kind == "drain" { return .drain(node, restarts: restarts == true) }
        if let node, kind == "undrain" { return .undrain(node) }
        throw Problem(400, "bad-order", "there is no order \(kind.prefix(40).debugDescription) with these fields")
    }
}

extension SiteState {
    /// The order that a browser or program signs for an action.
    public func draft(_ action: Order.Action, random: UInt64) throws(Problem) -> Order {
        try nextNumberOfDelegate(random: random).order(action, genesis: genesis)
    }

    /// The names of the members that have the operator's key, in ascending order.
    public var operatorDevices: [String] {
        members.filter { nodes[$0.id]?.report?.load.facts.labels[MigratorKey.operatorLabel] != nil }.map(\.name)
            .sorted()
    }
}
