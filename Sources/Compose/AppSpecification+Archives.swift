import Contracts
import Identity
import Runtime

extension AppSpecification {
    /// Bytes of one app's files that come with its description.
    private static let inlineLimit = 48 << 10

    /// Makes archives of the largest files and folders, until the chain can hold the others. Secrets stay, because they
    /// are encrypted there.
    ///
    /// - Returns: the archives.
    /// - Throws: if the app is still too large.
    package mutating func archiveLargeFiles() throws(InputError) -> [Digest: [UInt8]] {
        func size(_ files: some Sequence<AppFile>) -> Int { files.reduce(0) { $0 + $1.content.bytes.count } }
        var groups = fileGroups
        var archives: [Digest: [UInt8]] = [:]
        let movable = groups.indices.filter {
            groups[$0][0].archive == nil && !groups[$0][0].path.hasPrefix("/run/secrets/")
        }
        for index in movable.sorted(by: { size(groups[$1]) < size(groups[$0]) }) {
            guard groups.joined().count > Self.listLimit || size(groups.joined()) > Self.inlineLimit else { break }
            var first = groups[index][0]
            let isPack = first.isMounted == true
            let archive = isPack ? first.content.bytes : groups[index].reduce(into: FileArchive()) { $0.add($1) }.bytes
            let digest = Self.digest(ofArchive: archive)
            archives[digest] = archive
            (first.content.bytes, first.archive) = (isPack ? Array(first.packDigest) : [], digest)
            groups[index] = [first]
        }
        files = Array(groups.joined())
        try AppFields.checkSize(self)
        return archives
    }

    /// Each of its files alone, but a folder of which it has its own copy with all that is in it.
    private var fileGroups: [[AppFile]] {
        files.reduce(into: []) { groups, file in
            guard let top = groups.last?.first, top.isFolder, top.isChangeable, file.isChangeable,
                DataName.isBelow(file.path, top.path)
            else { return groups.append([file]) }
            groups[groups.count - 1].append(file)
        }
    }
}
