import ArgumentParser
import Glibc
import MigratorCore
import Runtime
import Transport

struct MovesCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "moves", abstract: "Show the live migrations from and to this device, the newest first.",
        discussion: """
            DOWNTIME is the time from the moment when the app's packets began to wait until the other device confirmed \
            that the app runs there. Only the device that the app came from knows it. CAUSE is balance (load \
            balancing), by-hand (`poise move`), drain (`poise drain`) or leaving (the device leaves the cluster).
            """)

    @OptionGroup var common: CommonOptions
    @Flag(help: "Print JSON.") var json = false
    @Flag(name: .shortAndLong, help: "Also show where the pause of each move from this device has gone.") var verbose =
        false

    func run() async throws {
        let rows: [MoveStatus] = try await LocalClient("migrator", common).get("/moves")
        if json { return print(try JSON.pretty(rows)) }
        let now = WallClock.nowMilliseconds()
        let cells = rows.map { row in
            [
                row.app, row.from, row.to, row.cause.rawValue, row.endedAt == nil ? row.phase : "-",
                Self.size(row.bytes),
                row.downtimeMs.map { "\($0) ms" } ?? "-",
                Self.age(now - (row.endedAt ?? row.startedAt)),
                row.reason.isEmpty ? row.outcome.rawValue : "\(row.outcome.rawValue): \(row.reason)",
            ]
        }
        print(
            Table(
                ["APP", "FROM", "TO", "CAUSE", "PHASE", "SHIPPED", "DOWNTIME", "AGE", "OUTCOME"], cells,
                rightAligned: [5, 6, 7]
            )
            .text)
        for row in rows where verbose {
            guard let steps = row.steps else { continue }
            print(
                "\n\(row.app), from \(row.from) to \(row.to), \(Self.age(now - (row.endedAt ?? row.startedAt))) ago\n\(Self.table(steps))"
            )
        }
        guard verbose else { return }
        print(
            rows.contains { $0.steps != nil }
                ? "\nDOWNTIME also has the time after these steps, until the other device has its files on its disk and confirms."
                : "\nOnly the device that an app has left knows the steps of its pause: run this there.")
    }

    static func table(_ steps: [PauseStep]) -> String {
        let (total, longest) = (steps.reduce(0) { $0 + $1.microseconds }, steps.map(\.microseconds).max() ?? 0)
        func time(_ microseconds: Int64) -> String { "\((microseconds + 500) / 1_000) ms" }
        let rows = steps.map {
            [
                $0.name, time($0.microseconds),
                String(repeating: "#", count: Int(30 * $0.microseconds / max(1, longest))),
            ]
        }
        return Table(
            ["STEP", "TIME", ""], rows + [["in all, until the app runs again", time(total), ""]], rightAligned: [1]
        )
        .text
    }

    static func size(_ bytes: Int64) -> String {
        bytes < 10_000_000 ? "\((bytes + 500) / 1_000) kB" : "\((bytes + 500_000) / 1_000_000) MB"
    }

    static func age(_ milliseconds: Int64) -> String {
        let seconds = max(0, milliseconds / 1_000)
        switch seconds {
        case ..<120: return "\(seconds) s"
        case ..<7_200: return "\(seconds / 60) min"
        case ..<172_800: return "\(seconds / 3_600) h"
        default: return "\(seconds / 86_400) d"
        }
    }
}
