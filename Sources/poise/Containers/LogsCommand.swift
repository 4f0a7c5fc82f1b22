import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import PlannerDocuments
import Runtime
import Transport

struct LogsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "logs", abstract: "Show what apps have written.",
        discussion: """
            The output comes from all devices, in the order of time: also that of apps that have failed, of \
            earlier versions, and from \
            before a move. Of a container that is gone, a device keeps the last 10,000 lines or 1 MiB for 7 \
            days, and 32 MiB of all. \
            Exit status 1 if a device doesn't answer, because lines may be missing then.
            """)

    @OptionGroup var selection: AppSelection
    @OptionGroup var replica: ReplicaOption
    @Flag(name: .shortAndLong, help: "Go on with new output, also after a move, until the apps have ended.")
    var follow = false
    @Option(
        name: [.customShort("n"), .long], help: ArgumentHelp("Only the last lines of each app.", valueName: "lines"))
    var tail = "all"
    @OptionGroup var times: TimeOptions
    @Flag(name: .shortAndLong, help: "Show the time of each line.") var timestamps = false
    @Flag(help: "Don't begin lines with the app's name. The lines of a single named app never do.") var noLogPrefix =
        false
    @Flag(help: .hidden) var noColor = false
    @Flag(help: "Print a line of JSON for each line, with app, device, stream and time.") var json = false
    @OptionGroup var common: CommonOptions

    func validate() throws {
        guard tail == "all" || (0...1_000_000).contains(Int(tail) ?? -1) else {
            throw ValidationError("--tail needs a number from 0 to 1000000, or `all`.")
        }
        guard !follow || times.until == nil else { throw ValidationError("Use --follow or --until, not both.") }
        guard replica.index == nil || selection.names.count == 1 else {
            throw ValidationError("--index needs exactly one service.")
        }
    }

    func run() async throws {
        let (planner, migrator) = (try SiteClient(common), try LocalClient("migrator", common))
        var apps = try await selection.apps(planner)
        if replica.index != nil { apps = [try apps.app(named: replica.name(of: selection.names[0]))] }
        let names = apps.map(\.name)
        let hasPrefix = !noLogPrefix && (names.count > 1 || selection.names.isEmpty)
        var printer = LogPrinter(
            width: hasPrefix ? names.map(\.count).max() : nil, showsTimes: timestamps, isJSON: json)
        let began = WallClock.nowMilliseconds() * 1_000_000
        var (since, lines) = (times.since?.nanoseconds ?? 0, Int(tail))
        while true {
            // An app that waits for a device is not known to migrator, which ends the stream then.
            let goesOn = follow ? try await planner.apps().contains { names.contains($0.name) && $0.isWanted } : false
            let query = [
                "apps=\(names.joined(separator: ","))", "follow=\(goesOn)", "since=\(Moment.seconds(since))",
                times.until.map { "until=\(Moment.seconds($0.nanoseconds))" }, lines.map { "tail=\($0)" },
            ]
            try await migrator.frames("GET", "/logs?" + query.compactMap { $0 }.joined(separator: "&")) {
                Console.write(try $0.flatMap { try printer.bytes(of: $0) })
            }
            guard goesOn else { break }
            if let last = printer.lastTime ?? (lines == 0 ? began : nil) { (since, lines) = (last + 1, nil) }
            try await Task.sleep(for: .seconds(1))
        }
        if !printer.isComplete { throw ExitCode.failure }
    }
}

extension AppStatus {
    /// Whether it runs, or the site wants it to.
    var isWanted: Bool { isStopped != true && phase != .completed && phase != .failed }

    /// Whether it stays as it is until somebody starts it. A job between its runs doesn't.
    var hasExited: Bool { !isWanted && isStopping != true && state != "scheduled" }
}

/// Turns the frames of logs into text.
struct LogPrinter {
    /// Of the column with the apps' names; nil for none.
    let width: Int?
    let showsTimes: Bool
    let isJSON: Bool
    private(set) var isComplete = true
    /// Nanoseconds since 1970.
    private(set) var lastTime: Int64?
    private var source = (app: "", device: "")
    /// Docker cuts long lines into several frames.
    private var isWithinLine = false
    private var told: Set<String> = []

    init(width: Int?, showsTimes: Bool, isJSON: Bool) {
        (self.width, self.showsTimes, self.isJSON) = (width, showsTimes, isJSON)
    }

    mutating func bytes(of frame: OutputFrame) throws -> [UInt8] {
        switch frame.kind {
        case .source:
            let words = frame.text.split(separator: " ").map(String.init) + ["", ""]
            defer { source = (words[0], words[1]) }
            guard isWithinLine, source != (words[0], words[1]) else { return [] }
            isWithinLine = false
            return [0x0A]
        case .notice, .missing:
            isComplete = isComplete && frame.kind == .notice
            if told.insert(frame.text).inserted { Console.show(Table.printable(frame.text)) }
            return []
        case .output, .errorOutput: return try line(frame)
        default: return []
        }
    }

    private mutating func line(_ frame: OutputFrame) throws -> [UInt8] {
        let (time, text) = frame.logged
        lastTime = max(lastTime ?? 0, RFC3339.nanoseconds(time) ?? 0)
        if isJSON {
            let stream = frame.kind == .output ? "stdout" : "stderr"
            let line = String(decoding: text, as: UTF8.self)
            return try JSON.encode([
                "app": source.app, "device": source.device, "stream": stream, "time": time, "text": line,
            ]) + [0x0A]
        }
        defer { isWithinLine = text.last != 0x0A }
        guard !isWithinLine else { return Array(text) }
        let name = width.map { source.app + String(repeating: " ", count: max(0, $0 - source.app.count)) + "  | " }
        return Array(((name ?? "") + (showsTimes ? time + " " : "")).utf8) + text
    }
}

struct TimeOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "Only from this time on: 42m or 1h30m ago, 2026-05-01, 2026-05-01T13:20 (UTC, unless a zone "
                + "follows), or seconds since 1970.",
            valueName: "time"))
    var since: Moment?
    @Option(help: ArgumentHelp("Only up to this time.", valueName: "time")) var until: Moment?
}

/// A time as Docker's commands take it.
struct Moment: ExpressibleByArgument, Equatable {
    /// Since 1970.
    var nanoseconds: Int64

    init?(argument: String) { self.init(argument, now: WallClock.nowMilliseconds() * 1_000_000) }

    init?(_ text: String, now: Int64) {
        // What a short form leaves out.
        let zone = text.count > 10 ? text.dropFirst(10).drop { !"Z+-".contains($0) } : ""
        let start = text.dropLast(zone.count)
        let whole = start + "0000-00-00T00:00:00".dropFirst(start.count) + (zone.isEmpty ? "Z" : zone)
        let parts = text.split(separator: ".", omittingEmptySubsequences: false)
        if text.count >= 10, let time = RFC3339.nanoseconds(String(whole)) {
            nanoseconds = max(0, time)
        } else if parts.count <= 2, let seconds = UInt32(parts[0]),
            let fraction = UInt32(((parts.dropFirst().first ?? "") + "000000000").prefix(9)),
            parts.last?.allSatisfy(\.isNumber) == true
        {
            nanoseconds = Int64(seconds) * 1_000_000_000 + Int64(fraction)
        } else if let seconds = Self.duration(text) {
            nanoseconds = max(0, now - Int64(min(seconds, 4e9) * 1e9))
        } else {
            return nil
        }
    }

    private static func duration(_ text: String) -> Double? {
        let units: [Substring: Double] = ["ms": 0.001, "s": 1, "m": 60, "h": 3_600, "d": 86_400]
        var (rest, seconds) = (text[...], 0.0)
        repeat {
            let number = rest.prefix { $0.isNumber || $0 == "." }
            let unit = rest.dropFirst(number.count).prefix(while: \.isLetter)
            guard let count = Double(number), let factor = units[unit] else { return nil }
            seconds += count * factor
            rest = rest.dropFirst(number.count + unit.count)
        } while !rest.isEmpty
        return seconds
    }

    static func seconds(_ nanoseconds: Int64) -> String {
        "\(nanoseconds / 1_000_000_000).\(String(1_000_000_000 + nanoseconds % 1_000_000_000).dropFirst())"
    }
}

struct EventsCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "events", abstract: "Show what happens to apps and devices, as it happens.",
        discussion: """
            Starts, ends, crashes, moves and orders, as the chain has them. Without an app, a project or a Compose \
            file in this folder, it shows those of the whole cluster. A device remembers the last 500, which --since \
            shows. The command goes on until --until, or until you press Ctrl-C.
            """)

    @OptionGroup var selection: AppSelection
    @OptionGroup var times: TimeOptions
    @Flag(help: "Print a line of JSON for each event.") var json = false
    @OptionGroup var common: CommonOptions

    func run() async throws {
        let planner = try SiteClient(common)
        let isOfSite = selection.names.isEmpty && selection.project ?? AppLookup.folderProject == nil
        let names = isOfSite ? nil : try await subjects(planner)
        // Milliseconds since 1970.
        let end = times.until.map { $0.nanoseconds / 1_000_000 } ?? .max
        var after = times.since.map { $0.nanoseconds / 1_000_000 - 1 } ?? 0
        if times.since == nil, end >= WallClock.nowMilliseconds() {
            after = (try await planner.events(after: 0) as [SiteEvent]).last?.time ?? 0
        }
        while true {
            let now = WallClock.nowMilliseconds()
            let events: [SiteEvent] = try await planner.events(after: max(0, after))
            for event in events where event.time <= end && names?.contains(event.subject) != false {
                let line = "\(WallClock.text(event.time)) \(Table.printable(event.text))"
                Console.write((json ? try JSON.encode(event) : Array(line.utf8)) + [0x0A])
            }
            after = events.last?.time ?? after
            guard now < end else { return }
            try await Task.sleep(for: .milliseconds(500))
        }
    }

    /// The chosen apps. One that was removed is found in the history.
    private func subjects(_ planner: SiteClient) async throws -> Set<String> {
        do {
            return Set(try await selection.apps(planner).map(\.name))
        } catch let unknown as InputError {
            let events: [SiteEvent] = try await planner.events(after: 0)
            let known = try await planner.apps().map(\.name) + events.map(\.subject)
            let project = selection.project ?? AppLookup.folderProject
            let named = try selection.names.map { try AppLookup.name($0, among: known, project: project) ?? "" }
            let found = named.isEmpty ? known.filter { $0.hasSuffix(".\(project ?? "")") } : named
            guard !found.isEmpty, !found.contains("") else { throw unknown }
            return Set(found)
        }
    }
}

extension Console {
    /// Writes to standard output at once. Ends the program if nobody reads any more, or the disk is full.
    static func write(_ bytes: [UInt8], to file: Int32 = STDOUT_FILENO) {
        guard !write(all: bytes, to: file) else { return }
        if errno != EPIPE { show("the output can't be written: \(String(cString: strerror(errno)))") }
        exit(errno == EPIPE ? 141 : 1)
    }

    static func write(all bytes: [UInt8], to file: Int32) -> Bool {
        var rest = bytes[...]
        while !rest.isEmpty {
            let count = rest.withUnsafeBytes { Glibc.write(file, $0.baseAddress, $0.count) }
            guard count > 0 || errno == EINTR else { return false }
            rest = rest.dropFirst(max(0, count))
        }
        return true
    }
}
