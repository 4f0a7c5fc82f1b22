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
        var archives: [Digest: [UInt8]] = [:]
        let movable = files.indices.filter { files[$0].archive == nil && !files[$0].path.hasPrefix("/run/secrets/") }
        for index in movable.sorted(by: { files[$1].content.bytes.count < files[$0].content.bytes.count }) {
            guard files.reduce(0, { $0 + $1.content.bytes.count }) > Self.inlineLimit else { break }
            let file = files[index]
            let isPack = file.isPacked == true
            let archive = isPack ? file.content.bytes : [file].reduce(into: FileArchive()) { $0.add($1) }.bytes
            let digest = Self.digest(ofArchive: archive)
            archives[digest] = archive
            (files[index].content.bytes, files[index].archive) = (isPack ? Array(file.packDigest) : [], digest)
        }
        try AppFields.checkSize(self)
        return archives
    }
}
