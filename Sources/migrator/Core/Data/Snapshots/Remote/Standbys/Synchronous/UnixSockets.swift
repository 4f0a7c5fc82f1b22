public import Contracts

/// The Unix sockets of one network namespace that have a file, by the path that their program gave. It may be relative.
public struct UnixSockets: Equatable, Sendable {
    /// The column `Flags` of a socket that accepts connections.
    private static let listeningFlags = "00010000"
    private static let flagsColumn = 3
    private static let pathColumn = 7
    /// Such a socket has no file, so nothing outside of the namespace reaches it.
    private static let abstractPrefix = "@"

    public private(set) var listening: Set<String> = []
    /// The kernel lists the server's end of a connection in the client's namespace, with the server's path.
    public private(set) var connected: Set<String> = []

    /// - Parameter table: the text of `/proc/PID/net/unix`.
    public init(_ table: String) {
        for line in table.split(separator: "\n").dropFirst() {
            let columns = line.split(separator: " ", maxSplits: Self.pathColumn)
            guard columns.count > Self.pathColumn, let path = columns.last.map(String.init) else { continue }
            guard !path.hasPrefix(Self.abstractPrefix) else { continue }
            if columns[Self.flagsColumn] == Self.listeningFlags {
                listening.insert(path)
            } else {
                connected.insert(path)
            }
        }
    }
}

extension Placement {
    /// Where programs of the host reach a socket of an app, which can't be held back; nil if they don't.
    ///
    /// A connection may be too brief to be seen. So a socket in a bind mount counts, unless it is there for
    /// another app.
    public func unheldSocket(_ path: String, of app: AppSpecification, hasClientOnHost: Bool) -> String? {
        let around = app.volumes.filter { DataName.isBelow(path, $0.target.normalizedPath) }
        guard let mount = around.max(by: { $0.target.count < $1.target.count }) else { return nil }
        let isForApp = heldApps.contains { other in
            other.specification.name != app.name && other.specification.volumes.contains { $0.source == mount.source }
        }
        guard mount.kind == .bind, hasClientOnHost || !isForApp else { return nil }
        return mount.source.normalizedPath + path.dropFirst(mount.target.normalizedPath.count)
    }
}
