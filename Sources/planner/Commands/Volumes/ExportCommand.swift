import ArgumentParser
import Contracts
import Glibc
import Runtime

/// Gives data back to the user's folder, by the stream that a backup file gets.
struct ExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export",
        abstract: "Print a snapshot of a volume of this device as a tar archive. `poise adopt --back` uses this.",
        discussion: "Its name in the archive is \(member).", shouldDisplay: false)

    private static let member = "data/export"

    @Argument(help: "VOLUME, or VOLUME/PATH for one file in it.") var source: String
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let client = try DataClient(common)
        let volume = source.prefix { $0 != "/" }
        var item = DataRequest.Item(DataPart(name: DataName(kind: .volume, name: String(volume))), folder: Self.member)
        item.file = volume == source ? nil : String(source[volume.endIndex...])
        let progress = item.file == nil ? TransferProgress("reading \(volume)", total: nil) : nil
        for try await frame in try await client.read([item], on: try await client.planner.placement().here)
        where frame.kind == .archive {
            var rest = frame.content[...]
            while !rest.isEmpty {
                let count = rest.withUnsafeBytes { write(STDOUT_FILENO, $0.baseAddress, $0.count) }
                guard count > 0 else { throw FileError("write", "the archive") }
                rest = rest.dropFirst(count)
            }
            progress?.add(frame.content.count)
        }
    }
}
