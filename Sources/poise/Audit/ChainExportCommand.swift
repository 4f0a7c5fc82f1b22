import ArgumentParser
import Glibc
import PlannerStorage
import Runtime
import Transport

package struct ChainExportCommand: AsyncParsableCommand {
    package static let configuration = CommandConfiguration(
        commandName: "export", abstract: "Copy this node's chain into one file.",
        discussion: """
            `poise chain verify --from FILE` verifies the file on any machine. The service may be running.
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

    package init() {}

    package func run() async throws {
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
                : "Exported the chain up to block \(last) into \(file), \(bytes) bytes. To verify "
                    + "it: poise chain verify --from \(file)"
        )
    }
}

/// Shows on standard error every two seconds how far a long command has come.
struct ProgressReport {
    private var next = ContinuousClock.now + .seconds(2)

    mutating func show(_ text: @autoclosure () -> String) {
        guard .now > next else { return }
        let line = text() + "\n"
        _ = write(STDERR_FILENO, line, line.utf8.count)
        next = .now + .seconds(2)
    }
}
