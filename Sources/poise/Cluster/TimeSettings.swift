import ArgumentParser
import Contracts
import Glibc
import PlannerAPI
import PlannerDocuments
import Runtime

/// The options of `poise configure` that say when the site works by itself.
struct CareOptions: ParsableArguments {
    @Option(
        help: ArgumentHelp(
            "The cluster's time zone, such as Europe/Berlin. At first it is that of the operator's device.",
            valueName: "name"))
    var timeZone: String?
    @Option(
        help: ArgumentHelp(
            "When images and systems update themselves. At first it is 02:00-05:00.", valueName: "from-to"))
    var window: String?
    @Option(
        help: ArgumentHelp(
            "How old an image must be before an app updates itself to it. At first it is 72.", valueName: "hours"))
    var imageAge: UInt16?

    @Option(
        help: ArgumentHelp("Forget the `docker login` that `poise up` has given the cluster.", valueName: "registry"))
    var logout: String?

    var isEmpty: Bool { timeZone == nil && window == nil && imageAge == nil && logout == nil }

    func change(_ settings: inout CareSettings) throws(InputError) {
        if let timeZone { settings.clock = try SiteClock(zone: timeZone) }
        settings.imageAge = imageAge ?? settings.imageAge
        if let logout {
            let (all, rest) = (settings.logins ?? [], settings.logins?.filter { $0.registry != logout } ?? [])
            guard rest.count < all.count else {
                throw InputError("the cluster has no login to that registry", "`poise configure` lists them")
            }
            settings.logins = rest.isEmpty ? nil : rest
        }
        guard let window else { return }
        let ends = window.split(separator: "-").map { $0.split(separator: ":").map { UInt16($0) ?? .max } }
        guard ends.count == 2, ends.allSatisfy({ $0.count == 2 && $0[0] < 24 && $0[1] < 60 }) else {
            throw InputError(
                "`\(Table.printable(String(window.prefix(40))))` is no window", "write one such as 02:00-05:00")
        }
        (settings.windowStart, settings.windowEnd) = (ends[0][0] * 60 + ends[0][1], ends[1][0] * 60 + ends[1][1])
    }
}

extension CareSettings {
    /// For people.
    var timeLine: String {
        let window = "\(LocalMinute.time(Int64(windowStart))) to \(LocalMinute.time(Int64(windowEnd)))"
        return "Its time zone is \(clock.zone). Updates come from \(window), to images that are \(imageAge) hours old."
            + (logins.map { "\nIt has logins to \($0.map(\.registry).joined(separator: ", "))." } ?? "")
    }
}

extension SiteClock {
    /// That of the device, which the command `poise` passes on; nil for UTC.
    static var ofDevice: SiteClock? {
        let clock = getenv("POISE_TIME_ZONE").flatMap { try? SiteClock(zone: String(cString: $0)) }
        return clock?.changes.contains { $0.offset != 0 } == true ? clock : nil
    }

    var zone: String { name.isEmpty ? "UTC" : name }

    /// The changes of the last year and of the next thirty, as the C library knows them. It changes the time zone of
    /// this process.
    init(zone: String, now: Int64 = WallClock.nowMilliseconds()) throws(InputError) {
        var file = stat()
        guard zone.utf8.count <= 64, !zone.contains("."), stat("/usr/share/zoneinfo/\(zone)", &file) == 0,
            file.st_mode & S_IFMT == S_IFREG
        else {
            throw InputError(
                "there is no time zone `\(Table.printable(String(zone.prefix(64))))`", "write one such as Europe/Berlin"
            )
        }
        setenv("TZ", zone, 1)
        tzset()
        func offset(_ minute: Int64) -> Int64 {
            var (seconds, parts) = (time_t(minute * 60), tm())
            localtime_r(&seconds, &parts)
            return Int64(parts.tm_gmtoff / 60)
        }
        let start = now / 86_400_000 * 1_440 - 366 * 1_440
        var changes = [Change(from: 0, offset: offset(start))]
        for day in stride(from: start, to: start + 31 * 366 * 1_440, by: 1_440) where offset(day) != offset(day + 1_440)
        {
            let minute = (day...day + 1_440).first { offset($0) != offset(day) } ?? day
            changes.append(Change(from: minute, offset: offset(minute)))
        }
        self.init(name: zone, changes: Array(changes.prefix(Self.changeLimit)))
    }

    /// Milliseconds since 1970 at the end of the minute that words such as `yesterday 18:00` mean here.
    func time(_ words: String) throws(InputError) -> Int64 {
        let text = try? SystemProgram.run("env", "TZ=\(zone)", "date", "--date=\(words)", "+%s")
        guard let seconds = text.flatMap({ Int64($0.dropLast()) }), abs(seconds) < 1 << 40, !words.isEmpty else {
            throw InputError(
                "`\(Table.printable(String(words.prefix(60))))` is no time",
                "write one such as \"yesterday 18:00\", \"2026-05-01 07:30\" or \"2 hours ago\"")
        }
        return seconds * 1_000 + (seconds % 60 == 0 ? 59_999 : 999)
    }
}

extension OperatorClient {
    /// A site without a time zone gets that of this device, too.
    func changeCare(_ change: (inout CareSettings) throws -> Void) async throws {
        let old = try await planner.care().settings
        var new = old
        if new.clock.name.isEmpty { new.clock = .ofDevice ?? new.clock }
        try change(&new)
        if new != old { try await send(.care(.settings(new)), for: try await head()) }
    }
}
