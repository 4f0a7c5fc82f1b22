/// To whom an app may open connections, if not to everybody. Copies that run beside their original have it as a label.
public enum Egress: String, Sendable {
    public static let label = "org.poise.egress"

    case none
    /// The apps of its own site.
    case site
}

extension AppSpecification {
    public var egress: Egress? { labels[Egress.label].map { Egress(rawValue: $0) ?? .none } }

    /// The same app without the means to touch the data or the services of its original, or to pass for that.
    ///
    /// - Parameter own: the data of which it has a copy. It can only read all other.
    public func forPractice(reaching egress: Egress, own: [DataName]) -> AppSpecification {
        var app = self
        app.network = .site
        app.devices = []
        app.source = nil
        app.options.dropPower()
        app.options.logging = nil
        // The original's neighbours would find it under the original's aliases.
        if egress == .none { app.options.networks = nil }
        // It could give orders through a socket that it only reads.
        app.volumes.removeAll { $0.kind == .bind && DataName($0) == nil && !$0.source.hasPrefix("/etc/") }
        for (index, mount) in app.volumes.enumerated() where mount.kind != .tmpfs {
            let isOwn = DataName(mount).map { name in own.contains { $0.contains(name) } } == true
            if !isOwn { app.volumes[index].readOnly = true }
        }
        let dropped = [WebName.label, Self.imageLabel, LocalAddress.label]
        app.labels = labels.filter { key, _ in !dropped.contains { key == $0 || key.hasPrefix($0 + ".") } }
        app.labels[Self.backupLabel] = "off"
        app.labels[Egress.label] = egress.rawValue
        return app
    }
}
