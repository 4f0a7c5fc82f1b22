import Contracts
import Runtime

extension DataClient {
    /// The name of an exported volume or file in its archive.
    private static let exportedMember = "data/export"

    /// Writes a snapshot of a volume of this device as a tar archive, by the stream that a backup file gets.
    ///
    /// - Parameter source: VOLUME, or VOLUME/PATH for one file in it.
    func export(_ source: String, to file: Int32) async throws {
        let volume = source.prefix { $0 != "/" }
        let part = DataPart(name: DataName(kind: .volume, name: String(volume)))
        var item = DataRequest.Item(part, folder: Self.exportedMember)
        item.file = volume == source ? nil : String(source[volume.endIndex...])
        let progress = item.file == nil ? TransferProgress("reading \(volume)", total: nil) : nil
        try await read([item], on: try await planner.placement().here).writeArchive(to: file, progress)
    }
}
