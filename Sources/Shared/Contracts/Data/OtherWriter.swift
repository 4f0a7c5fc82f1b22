/// Whether containers outside of the cluster may write to an app's data, too: its label `poise.data`.
public enum DataSharing: String, Sendable, CaseIterable {
    public static let label = "poise.data"

    case exclusive
    case shared

    public init(labels: [String: String]) { self = labels[Self.label].flatMap(Self.init(rawValue:)) ?? .exclusive }
}

extension AppSpecification {
    /// The data that only the cluster may write to while the app runs. A volume on a NAS has the name that Docker
    /// Compose gives it.
    public var exclusiveData: [DataName] {
        guard DataSharing(labels: labels) == .exclusive else { return [] }
        let names = volumes.filter { !$0.readOnly }.compactMap {
            $0.kind == .remote ? DataName(kind: .volume, name: $0.source) : DataName($0)
        }
        return Set(names).sorted()
    }
}

/// A container outside of the cluster that has data mounted for writing.
public struct OtherWriter: Codable, Hashable, Sendable {
    public enum State: String, Codable, Sendable {
        /// Also if it is paused, or waits for its restart.
        case running
        /// It is stopped, but its restart policy starts it when Docker starts.
        case revivable
        case stopped
    }

    /// Its name.
    public var container: String
    public var state: State
    /// Those of the names that were asked for. An app's anonymous volumes match if the container is of the same
    /// service and project, and has files in an anonymous volume.
    public var data: [DataName]
    /// Its project of Docker Compose.
    public var project: String?

    public init(container: String, state: State, data: [DataName], project: String? = nil) {
        self.container = container
        self.state = state
        self.data = data
        self.project = project
    }

    /// Why an app can't have this data, and what to do.
    ///
    /// - Parameter project: the app's.
    public func conflict(over name: DataName, on device: String, project: String?) -> (problem: String, remedy: String)
    {
        let problem =
            state == .running
            ? "the container \(container) on \(device) writes to \(name), and is no app of the cluster"
            : "the container \(container) on \(device) is stopped, but would write to \(name) when Docker starts again"
        let end = state == .running ? "docker stop \(container)" : "docker update --restart=no \(container)"
        if let project, project == self.project {
            return (problem, "run `poise adopt \(project)` there to take its project over, or `\(end)`")
        }
        let label = "\(DataSharing.label): \(DataSharing.shared.rawValue)"
        return (problem, "run `\(end)` there. If both may write at once, give the app the label `\(label)`")
    }
}
