import Contracts
import Identity

/// What a device knows about the volumes and folders that apps have used on it. Docker can't keep that: labels never
/// change, and folders have none.
///
/// A piece of data is here a volume by Docker's name for it, or a path of the device.
public struct DataLedger: Codable, Hashable, Sendable {
    /// A piece of data in a container.
    public struct Mount: Codable, Hashable, Sendable {
        public var data: DataName
        /// The path in the container.
        public var target: String
        /// Whether the image's `VOLUME` asks for it, and not the app's specification.
        public var isOfImage: Bool

        public init(_ data: DataName, at target: String, isOfImage: Bool = false) {
            (self.data, self.target, self.isOfImage) = (data, target, isOfImage)
        }
    }

    /// An app's newest container. It is remembered when the container is gone.
    public struct Container: Codable, Hashable, Sendable {
        public var incarnation: UInt64
        public var mounts: [Mount]

        public init(incarnation: UInt64, mounts: [Mount]) { (self.incarnation, self.mounts) = (incarnation, mounts) }
    }

    public struct Piece: Codable, Hashable, Sendable {
        public var name: DataName
        /// Tells it from another one that was made under the same name.
        public var stamp: String
        /// Who has used it last.
        public var user: AppIncarnation
        /// Whether its newest state has moved to another device.
        public var isStale: Bool

        public init(name: DataName, stamp: String, user: AppIncarnation, isStale: Bool = false) {
            (self.name, self.stamp, self.user, self.isStale) = (name, stamp, user, isStale)
        }
    }

    /// A move or a copy for which room has been made.
    public struct Arrival: Codable, Hashable, Sendable {
        public var id: AppIncarnation
        /// They hold nothing but what has arrived.
        public var folders: [DataName]
        /// Those for which files were sent.
        public var filled: Set<DataName> = []

        public init(id: AppIncarnation, folders: [DataName]) { (self.id, self.folders) = (id, folders) }
    }

    /// What has the newest state of an app's single files on this device.
    public enum FilesHolder: Codable, Hashable, Sendable {
        /// The layer of the container with this ID. The volume follows it.
        case container(String)
        case volume
        /// The volume, whose files have come from a backup or from before an update.
        case restored
    }

    /// By app.
    public var containers: [String: Container] = [:]
    public var pieces: [Piece] = []
    public var arrivals: [Arrival] = []
    public var setAside: [SetAsideData] = []
    /// By app: the incarnation of a new version that may have changed its data. Ledgers of earlier releases lack this.
    public var updatedTo: [String: UInt64]?
    /// By app, the newest. Ledgers of earlier releases lack this.
    public var notices: [String: RollbackNotice]?
    /// The folders that have ever moved away from this device. Ledgers of earlier releases lack this.
    public var formerFolders: Set<DataName>?
    /// By app. Ledgers of earlier releases lack this.
    private var filesHolders: [String: FilesHolder]?
    /// The number of the newest deletion that this device has learned of; nil before its first placement.
    var lastDeletion: UInt64?
    /// The deletions that it has not completed yet.
    var openDeletions: [DataDeletion]?

    public init() {}

    public subscript(filesHolderOf app: String) -> FilesHolder? {
        get { filesHolders?[app] }
        set {
            filesHolders = filesHolders ?? [:]
            filesHolders?[app] = newValue
        }
    }

    /// Under an earlier release only containers had the files.
    public func holdsFiles(_ container: String, of app: String) -> Bool {
        self[filesHolderOf: app].map { $0 == .container(container) } ?? true
    }

    /// Nil if it is another volume.
    public func app(withSingleFilesIn name: DataName) -> String? {
        let apps = Array(containers.keys) + (filesHolders ?? [:]).keys
        return apps.first { name.name.hasPrefix(ImageVolume.prefix + $0) && name == .singleFiles(of: $0) }
    }

    public subscript(name: DataName) -> Piece? {
        get { pieces.first { $0.name == name } }
        set {
            guard self[name] != newValue else { return }
            pieces = pieces.filter { $0.name != name } + (newValue.map { [$0] } ?? [])
        }
    }

    /// Docker's names of the app's volumes without a name, by their path in the container.
    public func imageVolumes(of app: String) -> [String: String] {
        let mounts = containers[app]?.mounts.filter(\.isOfImage) ?? []
        return Dictionary(mounts.map { ($0.target, $0.data.name) }, uniquingKeysWith: { first, _ in first })
    }

    /// Nil if the volume isn't one that an image has asked for.
    public func app(withImageVolume name: DataName) -> String? {
        containers.filter { $0.value.mounts.contains { $0.data == name && $0.isOfImage } }.keys.min()
    }

    /// The volumes without a name for the next container of an app. One that it has had stays, also if the new image
    /// doesn't ask for it.
    ///
    /// - Parameter paths: those that the image, or the app's container on another device, has volumes at.
    public func imageMounts(of app: AppSpecification, paths: [String]) -> [Mount] {
        let known = imageVolumes(of: app.name)
        let kept = known.keys.filter { $0 != DataPart.singleFiles }
        let wanted = Set((paths + kept).filter { $0.hasPrefix("/") }.map(\.normalizedPath))
        return wanted.subtracting(app.volumes.map(\.target.normalizedPath) + ["/"]).sorted().map { path in
            Mount(.volume(known[path] ?? ImageVolume.name(app: app.name, path: path)), at: path, isOfImage: true)
        }
    }

    /// Marks the data that a failover without loss has left on this device as an earlier state, as a move does.
    public mutating func noteTakeovers(in placement: Placement) {
        for placed in placement.apps {
            guard let takeover = placed.takeover, takeover.node == placement.here else { continue }
            let app = placed.specification
            let names = app.data + imageVolumes(of: app.name).values.map(DataName.volume)
            for (index, piece) in pieces.enumerated() where piece.user.incarnation <= takeover.incarnation {
                if names.contains(piece.name),
                    !app.onlyReads(piece.name) || self.app(withImageVolume: piece.name) != nil
                {
                    pieces[index].isStale = true
                }
            }
        }
    }

    /// That data, while no app of this device needs it.
    public func dataLeftByTakeovers(in placement: Placement) -> [DataName] {
        let near = placement.apps.filter { $0.node == placement.here || $0.move != nil || !$0.running }
        let busy = near.flatMap(\.specification.data)
        let gone = placement.apps.filter { $0.takeover?.node == placement.here && !near.contains($0) }
        let left = pieces.filter { piece in
            piece.isStale && gone.contains { $0.specification.name == piece.user.app }
                && !busy.contains(where: piece.name.overlaps)
        }
        return DataName.outermost(left.map(\.name))
    }

    /// The folders that apps have used on this device, and now have on another one.
    public func departedFolders(_ placement: Placement) -> [DataName] {
        let near = placement.apps.filter {
            $0.node == placement.here || $0.move != nil || !$0.running || $0.former?.node == placement.here
        }
        let busy = near.flatMap(\.specification.data) + arrivals.flatMap(\.folders)
        return placement.apps.flatMap { $0.expectedData ?? [] }.filter { name in
            formerFolders?.contains(name) == true && !busy.contains(where: name.overlaps)
        }
    }

    /// Remembers that nothing of an earlier arrival may be removed from these paths any more.
    public mutating func endArrivals(at names: [DataName]) {
        arrivals.removeAll { $0.folders.contains { folder in names.contains(where: folder.overlaps) } }
    }
}

/// An earlier state of a volume or folder, kept in case somebody needs it.
public struct SetAsideData: Codable, Hashable, Sendable {
    public enum Cause: String, Codable, Sendable {
        /// A move or a copy has brought other files, or an app had to begin without these.
        case replaced
        /// Its app has moved away with the same files.
        case moved
        /// It is kept until the operator removes it.
        case exchanged
        /// A copy from before an update, for the way back.
        case updated
    }

    /// Excluded paths that must still move from this state into the one that has replaced it.
    public struct OwedPaths: Codable, Hashable, Sendable {
        public var paths: [String]
        /// Recognizes that other state.
        public var stamp: String?
        /// Why this state is kept once they have moved.
        public var cause: Cause

        public init(_ paths: [String], to stamp: String?, then cause: Cause) {
            self.paths = paths
            self.stamp = stamp
            self.cause = cause
        }
    }

    /// Milliseconds.
    public static let lifetime: Int64 = 24 * 3_600 * 1_000

    public var name: DataName
    public var id: AppIncarnation
    public var cause: Cause
    /// Where migrator finds it.
    public var place: String
    /// Milliseconds since 1970.
    public var time: Int64
    /// Milliseconds for which this device has run since. The wall clock of a Raspberry Pi jumps after each start.
    public var age: Int64 = 0
    /// What the ledger knew of it.
    public var piece: DataLedger.Piece?
    /// The paths that a state from before an update or a restore lacks, because a label excludes them.
    public var excluded: [String]?
    /// Up to this ``age`` it doesn't give way on a full disk. The whole lifetime marks what a rollback has set aside.
    public var neededUntilAge: Int64?
    public var owed: OwedPaths?

    public init(
        name: DataName, id: AppIncarnation, cause: Cause, place: String, time: Int64, piece: DataLedger.Piece? = nil
    ) {
        (self.name, self.id, self.cause) = (name, id, cause)
        (self.place, self.time, self.piece) = (place, time, piece)
    }
}

/// The volumes that an image's `VOLUME` asks for. With a name they outlive their container.
public enum ImageVolume {
    public static let prefix = DataPart.anonymousPrefix

    public static func name(app: String, path: String) -> String {
        DataPart(name: DataName(kind: .image, name: app), target: path).volumeName
    }

    /// Whether Docker has chosen the name, as in the containers that earlier versions of Poise have made.
    public static func isAnonymous(_ name: String) -> Bool { Digest(hex: name) != nil }
}

extension DataName {
    public static func volume(_ name: String) -> DataName { DataName(kind: .volume, name: name) }
    public static func singleFiles(of app: String) -> DataName { .volume(DataPart(singleFilesOf: app).volumeName) }
    public static func folder(_ path: String) -> DataName { DataName(kind: .folder, name: path.normalizedPath) }
}

extension String {
    /// The path as Docker shows it: without two slashes in a row, and without one at its end.
    public var normalizedPath: String { "/" + split(separator: "/").filter { $0 != "." }.joined(separator: "/") }
}
