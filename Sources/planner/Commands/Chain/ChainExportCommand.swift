import ArgumentParser
import Glibc
import PlannerStorage
import Runtime
import Transport

struct ChainExportCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Copy this node's chain into one file.",
        discussion: """
            `planner chain verify --from FILE` verifies the file on any machine. The service may be running.
            """)

    @Argument(help: "The file. An older export is replaced.") var file: String
    @OptionGroup var common: CommonOptions
    @OptionGroup var state: StateOptions
    @Flag(help: "Print JSON.") var json = false

    struct Result: Codable {
        var file: String
        var height: UInt64
        var bytes: Int
    }

    func run() async throws {
        let reader = try ChainReader(directory: state.existingDirectory(common))
        guard access(file, F_OK) != 0 || ArchiveReader.isArchive(file) else {
            throw InputError("\(file) exists and is not an exported chain", "choose another name, or remove it first")
        }
        var progress = ProgressReport()
        var last = try reader.snapshot()?.height ?? 0
        let bytes = try ChainArchive.export(reader, to: file) { height in
            last = max(last, height)
            progress.show("exported block \(height)")
        }
        let result = Result(file: file, height: last, bytes: bytes)
        print(
            json
                ? try JSON.pretty(result)
                : "Exported the chain up to block \(last) into \(file), \(bytes) bytes. To verify it: planner chain verify --from \(file)"
        )
    }
}
