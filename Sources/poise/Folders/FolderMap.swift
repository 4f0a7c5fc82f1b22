import Contracts
import Runtime

/// Finds the places of a project's paths in the ``ProjectTree``. One path has one place, also for another project,
/// after the folder was renamed, and in a second checkout. Different paths have different places.
struct FolderMap {
    private let folder: UserFolder
    /// The place of the project's folder.
    let anchor: String
    /// Another folder of the same computer whose data this one takes over, as a second checkout of the project.
    private(set) var firstCheckout: String?
    /// Paths of the same computer whose places are known.
    private var pairs: [(path: String, place: String)]

    /// - Parameters:
    ///   - known: the folders of the same computer.
    ///   - inCluster: the project's anchor, if it has data there.
    ///   - hasSameServices: whether any service of the folder's file has used that data.
    init(
        _ folder: UserFolder, of project: String, known: [KnownFolder], inCluster: String?, hasSameServices: Bool = true
    ) {
        let others = known.filter { !$0.isSame(as: folder) }
        // Two projects have the same name if their folders do, such as `a/docker` and `b/docker`.
        let namesake = others.last { $0.anchor == inCluster && $0.project == project }
        let isKnown = known.contains { $0.isSame(as: folder) && $0.project == project }
        // A folder takes its data along when it is renamed, and its project with it.
        let isTaken =
            others.contains { $0.anchor == inCluster && $0.formerProjects.contains(project) }
            || namesake != nil && (isKnown || !hasSameServices)
        // A client's other folder may be gone.
        firstCheckout = isTaken || folder.isCopy ? nil : namesake?.path
        let neighbours = known.filter { $0.project != project }
        pairs = neighbours.flatMap { [($0.path, $0.anchor)] + $0.mounts.map { ($0.path, $0.place) } }
        let mirror = ResolvedProject.absolute(folder.path, in: "\(ProjectTree.root)/\(folder.computer)")
        let usual = Self.place(of: folder.path, by: pairs.filter { $0.path != folder.path }) ?? mirror
        let free = (1...).lazy.map { $0 == 1 ? usual : "\(usual)~\($0)" }.first { place in
            !others.contains { $0.anchor == place }
        }
        anchor = (isTaken ? nil : inCluster) ?? known.last { $0.isSame(as: folder) }?.anchor ?? free ?? usual
        self.folder = folder
        pairs.append((folder.path, anchor))
    }

    /// By the nearest known path around it. Of two equal ones the later counts.
    private static func place(of path: String, by pairs: [(path: String, place: String)]) -> String? {
        let around = pairs.reversed().filter { path.isWithin($0.path) }.max { $0.path.utf8.count < $1.path.utf8.count }
        return around.map { ResolvedProject.absolute(String(path.dropFirst($0.path.count)), in: $0.place) }
    }

    /// - Parameters:
    ///   - relative: the path as the Compose file names it, such as `../media`.
    ///   - real: where that leads.
    ///   - isInUse: whether the project has its data at a place already. Then that stays its place.
    mutating func place(of relative: String, leadingTo real: String, isInUse: (String) -> Bool) throws(InputError)
        -> String
    {
        let own = ResolvedProject.absolute(relative, in: anchor)
        let place = isInUse(own) ? own : Self.place(of: real, by: pairs) ?? own
        let computer = anchor.split(separator: "/").prefix(ProjectTree.root.split(separator: "/").count + 1)
        guard DataName.isBelow(place, "/" + computer.joined(separator: "/")) else {
            throw InputError("`\(relative)` is too far above the project's folder", "write an absolute path")
        }
        pairs.insert((real, place), at: 0)
        return place
    }

    /// - Throws: if two mounts would share other files in the cluster than they do on the user's computer.
    static func check(_ own: [PathMount], against all: [PathMount]) throws(InputError) {
        func inner(_ path: String, _ folder: String) -> [UInt8]? {
            path.utf8.elementsEqual(folder.utf8) || DataName.isBelow(path, folder)
                ? Array(path.utf8.dropFirst(folder.utf8.count)) : nil
        }
        for a in own {
            for b in all where !(a.isReadOnly && b.isReadOnly) {
                // Swift takes two spellings of one accent for the same text, and Linux doesn't.
                let isSame = (a.place == b.place) == (inner(a.path, b.path) == [])
                guard
                    !isSame || inner(a.path, b.path) != inner(a.place, b.place)
                        || inner(b.path, a.path) != inner(b.place, a.place)
                else { continue }
                throw InputError(
                    "the cluster can't tell whether \(Table.printable(a.path)) of \(a.app) and "
                        + "\(Table.printable(b.path)) of \(b.app) have the same files. "
                        + "It knows them as \(a.name) and \(b.name)",
                    "put the folders back to where they were at their first `poise up`, or use a named volume")
            }
        }
    }
}

extension String {
    /// This absolute path as a file in a folder would name it.
    func relative(to folder: String) -> String {
        let (own, other) = (folder.split(separator: "/"), split(separator: "/"))
        let common = zip(own, other).prefix(while: ==).count
        let parts = own[common...].map { _ in ".." } + other[common...].map(String.init)
        return parts.isEmpty ? "." : parts.joined(separator: "/")
    }
}
