import Contracts

/// Which data is wanted as it is at one moment, and what for.
public struct SnapshotRequest: Hashable, Sendable {
    public enum Purpose: String, Sendable {
        /// Its capture may end with a checkpoint of the app, after which Docker has resumed that.
        case standby
        case backup, export, update
        /// Only the pre-copy rounds. The pause is the handoff's checkpoint.
        case move
        /// The data is exchanged and not read. So all other apps that use it are stopped, and started again.
        case rollback
    }

    public var purpose: Purpose
    public var data: [DataName]
    /// Apps that are paused even if they don't write to the data.
    public var apps: [String]
    /// The app whose running operation takes the snapshot, and does nothing else to containers meanwhile.
    public var within: String?
    /// Whether a standby gets only the files of an app that has ended or is stopped.
    public var isOfRest = false

    public init(_ purpose: Purpose, data: [DataName], apps: [String] = [], within: String? = nil) {
        self.purpose = purpose
        self.data = data
        self.apps = apps
        self.within = within
    }

    /// Whether the container must not run during the capture.
    func halts(_ container: AppContainer) -> Bool {
        guard purpose == .rollback else { return concerns(container.app, container.writtenData) }
        return container.app != within && concerns(container.app, container.data)
    }

    /// Whether the capture may save this container's memory.
    func checkpoints(_ container: AppContainer) -> Bool {
        purpose == .standby && !isOfRest && !container.isSetAside
            && (apps.isEmpty ? container.app == within : apps.contains(container.app))
    }

    /// The apps for which nothing may begin during the capture.
    ///
    /// The placement has those that are about to start. The containers have those that were just removed, earlier
    /// versions, and the volumes of images.
    func heldApps(_ placement: Placement, _ containers: [AppContainer]) -> Set<String> {
        var held = Set(apps + containers.filter(halts).map(\.app))
        for placed in placement.apps where placed.node == placement.here || placed.move?.to == placement.here {
            let app = placed.specification
            // An app that only reads the data can still move away with it. A move cancels a standby's update itself.
            let mounts = app.volumes.filter { !$0.readOnly || purpose != .standby }
            guard held.contains(app.name) || concerns(app.name, mounts.compactMap(DataName.init)) else { continue }
            held.insert(app.name)
            // A restart of that app would restart this one.
            if let owner = app.networkOwner { held.insert(owner) }
        }
        return held
    }

    private func concerns(_ app: String, _ used: [DataName]) -> Bool {
        if apps.contains(app) || purpose == .standby && app == within { return true }
        return (used + [DataName(kind: .image, name: app)]).contains { data.contains(where: $0.overlaps) }
    }
}

public struct SnapshotID: Hashable, Sendable {
    public var number: UInt64
    public init(_ number: UInt64) { self.number = number }
}

/// What the shell does next for a snapshot. It answers each step but the last with a ``SnapshotEvent``.
public enum SnapshotStep: Hashable, Sendable {
    case precopy
    case prepare
    /// Lists the app containers of this device.
    case list
    /// Waits for the health checks that run in the containers with these IDs.
    case awaitChecks([String])
    case pause([String])
    case stop([AppContainer])
    case capture
    /// Those in `keeping` must stay paused, also if a checkpoint has resumed them.
    case resume([String], keeping: [String])
    case restart([AppContainer])
    case commit
    case abandon
    /// With the reason if the snapshot has failed.
    case end(Problem?)
}

public enum SnapshotEvent: Sendable {
    case requested(SnapshotRequest)
    /// A pre-copy round has found so many bytes of changes.
    case copied(Int64)
    case listed([AppContainer])
    /// The containers that the step has paused or resumed. The others were not in the state for it.
    case changed([String])
    case done
    case failed(String)
    /// It may come at any time. A step that is under way is still answered.
    case cancelled
}
