import Contracts

/// Decides which volumes, folders and files a local snapshot includes.
public struct SnapshotContent: Hashable, Sendable {
    /// A volume, a folder or a single file that lies in no other piece.
    public struct Piece: Hashable, Sendable {
        public var name: DataName
        public var apps: [String]
        /// Sorted paths in it, each with a slash before it. An empty one stands for everything.
        public var excluded: [String]

        public var isEmptied: Bool { excluded.contains("") }

        public init(_ name: DataName, apps: [String] = [], excluded: [String] = []) {
            self.name = name
            self.apps = apps
            self.excluded = excluded
        }
    }

    /// An app with the data that its container has.
    public struct User: Sendable {
        let app: AppSpecification
        let mounts: [DataLedger.Mount]

        public init(_ app: AppSpecification, mounts: [DataLedger.Mount]) {
            self.app = app
            self.mounts = mounts
        }
    }

    public var pieces: [Piece] = []
    /// What apps write to, and no snapshot can include.
    public var leftOut: [String] = []

    /// - Parameter isCarried: whether a path of the device is data that moves with its app.
    public init(backupOf users: [User], isCarried: (String) -> Bool) {
        let names = Set(users.flatMap(\.mounts).map(\.data))
        let carried = names.filter { $0.kind == .volume || isCarried($0.name) }
        let written = names.subtracting(carried).filter { name in
            users.contains { $0.app.data.contains(name) && !$0.app.onlyReads(name) }
        }
        leftOut = users.flatMap(\.app.volumes).filter { $0.kind == .remote }.map(\.source)
        leftOut += written.sorted().map(\.name)
        pieces = DataName.outermost(Array(carried)).map { Self.piece($0, of: users) }
    }

    /// What both versions have and the new one writes to, unless a label excludes it.
    ///
    /// - Parameter restored: in a rollback, the incarnation whose data comes back. What that lacks stays in place.
    public init(
        beforeUpdateTo app: AppSpecification, _ ledger: DataLedger, restored: UInt64?, isCarried: (String) -> Bool
    ) {
        guard app.keepsEarlierData else { return }
        let mounts = ledger.containers[app.name]?.mounts ?? []
        let written = mounts.filter { mount in
            guard !app.excludedPaths.contains(where: { $0.normalizedPath == mount.target }) else { return false }
            return mount.isOfImage || app.data.contains { $0.overlaps(mount.data) && !app.onlyReads($0) }
        }
        let carried = written.map(\.data).filter { $0.kind == .volume || isCarried($0.name) }
        let returning = ledger.earlierStates(of: app.name).filter { $0.id.incarnation == restored }
        pieces = DataName.outermost(carried).map { name in
            var piece = Self.piece(name, of: [User(app, mounts: mounts)])
            piece.excluded = returning.first { $0.name == name }.map { $0.excluded ?? [] } ?? piece.excluded
            return piece
        }
    }

    private static func piece(_ name: DataName, of users: [User]) -> Piece {
        let views = users.map { View(of: name, for: $0) }.filter { !$0.mounted.isEmpty }
        // What one app excludes may be the data of another.
        let paths = Set(views.flatMap(\.excluded)).filter { path in !views.contains { $0.needs(path) } }
        let outermost = paths.filter { path in !paths.contains { DataName.isBelow(path, $0) } }
        return Piece(name, apps: views.map(\.app), excluded: outermost.sorted())
    }

    /// The paths in a piece that one app mounts and excludes.
    private struct View {
        let app: String
        var mounted: [String] = []
        var excluded: [String] = []
        /// The mounts that are not excluded as a whole.
        var included: [String] = []

        init(of piece: DataName, for user: User) {
            app = user.app.name
            let labelled = user.app.excludedPaths.map(\.normalizedPath)
            for mount in user.mounts where piece.contains(mount.data) {
                let inner = String(mount.data.name.dropFirst(piece.name.count))
                let own = labelled.filter { Self.covers(mount.target, $0) }
                mounted.append(inner)
                excluded += own.map { inner + $0.dropFirst(mount.target.count) }
                if !own.contains(mount.target) { included.append(inner) }
            }
        }

        /// Whether the app has data at or below the path that it doesn't exclude.
        func needs(_ path: String) -> Bool {
            if included.contains(where: { Self.covers(path, $0) }) { return true }
            return included.contains { mount in
                let own = excluded.filter { DataName.isBelow($0, mount) }
                return Self.covers(mount, path) && !own.contains { Self.covers($0, path) }
            }
        }

        private static func covers(_ folder: String, _ path: String) -> Bool {
            folder == path || DataName.isBelow(path, folder)
        }
    }
}
