public import Contracts

extension Placement {
    /// The placement that this device acts on, in which each app has its default protection like a label.
    ///
    /// - Parameter isUnfenced: whether the operator lets the apps go on without the other devices.
    public func withDefaults(isUnfenced: Bool = false) -> Placement {
        func protected(_ app: PlacedApp) -> PlacedApp {
            guard let protection = app.defaultProtection else { return app }
            var app = app
            let isAlone = isUnfenced && app.node == here && !app.isTakingOver
            app.specification.protection = isAlone ? .following : protection
            if isAlone { app.synchronousStandby = nil }
            return app
        }
        var placement = self
        placement.apps = apps.map(protected)
        placement.resting = resting?.map(protected)
        if isUnfenced { placement.fenceSession = nil }
        return placement
    }
}
