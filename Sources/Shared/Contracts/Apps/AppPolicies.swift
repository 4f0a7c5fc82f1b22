// How an app is restarted, moved, recovered and reached.

/// When an app is started again after its exit, as in Compose.
public enum RestartPolicy: String, Codable, Sendable, CaseIterable {
    case never = "no"
    case onFailure = "on-failure"
    case always = "always"
    case unlessStopped = "unless-stopped"
}

/// Whether an app may be moved: its label `poise.move`.
public enum MovePolicy: String, Codable, Sendable, CaseIterable {
    /// It is moved with its memory, by checkpoint and restore.
    case live
    /// It is moved by hand and away from nodes that are drained or leave: stopped there, and started again with its files. Its memory is
    /// lost. So it can also move where a checkpoint can't be made or restored.
    case cold
    /// It stays on the node of its first placement.
    case never
}

/// In which order a new version of an app replaces the earlier one: `deploy.update_config.order` in a Compose file, or the label
/// `poise.update`.
public enum UpdateOrder: String, Sendable, CaseIterable {
    public static let label = "poise.update"

    /// The earlier version runs until the new one works. Apps with volumes or devices can't be updated in this way.
    case startFirst = "start-first"
    /// New clients wait until the new version listens. That is the default, unless the service has replicas.
    case stopFirst = "stop-first"
}

/// What happens to an app while its device has no lease: its label `poise.isolated`.
public enum IsolationPolicy: String, Codable, Sendable, CaseIterable {
    public static let label = "poise.isolated"

    /// It keeps running. Its packets stay on the device, unless the app has this value as a label.
    case run
    /// It is paused before the site may place it elsewhere.
    case freeze
}

/// What happens to an app with named volumes while its device is absent: its label `poise.restart`.
public enum RecoveryPolicy: String, Codable, Sendable, CaseIterable {
    /// It waits for the device that has its volumes.
    case wait
    /// It is started on another device with empty volumes.
    case fresh
}

/// Where an app's ports are published: its label `poise.ports`.
public enum PortPublishing: String, Codable, Sendable, CaseIterable {
    /// On every device of the site.
    case site
    /// Only on the device that runs the app.
    case host
}

/// The network that an app uses: `network_mode` in a Compose file.
public enum NetworkMode: String, Codable, Sendable, CaseIterable {
    /// The site's, with an address of its own.
    case site
    /// That of its device. Such an app can't move.
    case host
}
