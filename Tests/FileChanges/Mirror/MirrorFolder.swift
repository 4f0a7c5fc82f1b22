import Glibc
import MigratorCore
import MigratorStorage
import Runtime
import Synchronization

/// `mirror-folder SOURCE MIRROR staged|direct`: runs a scanner and its replica for `run.py`.
///
/// Each line of the input is a request, and gets one line of JSON:
/// - `live` and `pause` run such a round.
/// - `later` runs a live round as if some seconds had passed, so that the scanner trusts all timestamps.
/// - `frozen` runs a round of a synchronous standby if there are changes, and `commit` writes those rounds.
/// - `unfrozen` runs one while the program works. It ends at a moment without changes.
/// - `flush` writes back the pages that those rounds have found dirty, as migrator does before it ends.
/// - `restart` goes on with a new scanner, which trusts the resting files.
/// - `events` tells what a second watch has lost since the last time. It follows the file `database`.
@main
struct MirrorFolder {
    /// Milliseconds.
    private static let clockOffset = Atomic<Int64>(0)

    static func main() {
        let arguments = CommandLine.arguments
        do { try serve(arguments[1], mirror: arguments[2], isStaged: arguments[3] == "staged") } catch {
            respond(["error": "\"\(error)\""])
            exit(1)
        }
    }

    private static func serve(_ source: String, mirror: String, isStaged: Bool) throws {
        var options = ChangeScanner.Options()
        options.clock = { WallClock.nowMilliseconds() + clockOffset.load(ordering: .relaxed) }
        var scanner = try ChangeScanner(source, options: options)
        scanner.isStaged = isStaged
        let replica = Replica(mirror, isStaged: isStaged)
        try replica.begin()
        guard let watch = ChangeWatch(try OpenFile(open(source, O_RDONLY), source)) else {
            throw FileError("watch", source, code: ENOTSUP)
        }
        watch.follow(UInt64(try OpenFile(open("\(source)/database", O_RDONLY), "database").status().st_ino))
        var rounds = MergedRounds()
        var replicatedUntil: Int64 = 0
        var followed: RestingFiles?
        while let request = readLine() {
            clockOffset.store(request == "later" ? 5_000 : 0, ordering: .relaxed)
            switch request {
            case "events": respond(losses(of: watch))
            case "frozen", "unfrozen":
                let response = try shortRound(scanner, isFrozen: request == "frozen", &rounds)
                replicatedUntil = scanner.replicatedUntil ?? replicatedUntil
                respond(response)
            case "flush": respond(["dirty": "\(scanner.writeBackDirtyPages())"])
            case "arrive":
                followed = try RestingFiles(following: source)
                respond([:])
            case "restart":
                let resting = try followed.take() ?? RestingFiles(in: source, before: replicatedUntil)
                scanner = try ChangeScanner(
                    source, since: try TreeBasis(of: mirror, resting: resting), options: options)
                scanner.isStaged = isStaged
                try replica.begin()
                respond(try round(scanner, replica, isLive: true))
            case "commit": respond(try commit(&rounds, to: Replica(mirror, isStaged: true)))
            default: respond(try round(scanner, replica, isLive: request != "pause"))
            }
        }
    }

    private static func shortRound(_ scanner: ChangeScanner, isFrozen: Bool, _ rounds: inout MergedRounds) throws
        -> [String: String]
    {
        scanner.isStaged = true
        try scanner.auditSomeBlocks()
        guard scanner.hasChanges() else { return [:] }
        var bytes: [UInt8] = []
        repeat { bytes += try scanner.readRound(isFrozen: isFrozen) } while !isFrozen && scanner.hasChanges()
        scanner.committed()
        rounds.append(try MergedRounds.CheckedRound(bytes))
        return result(of: scanner)
    }

    private static func commit(_ rounds: inout MergedRounds, to replica: Replica) throws -> [String: String] {
        try replica.begin()
        try replica.receive(rounds.changes)
        try replica.apply()
        try replica.removeStaging()
        rounds = MergedRounds()
        return [:]
    }

    private static func round(_ scanner: ChangeScanner, _ replica: Replica, isLive: Bool) throws -> [String: String] {
        try scanner.begin(isLive: isLive)
        while !scanner.isFinished { try replica.receive(try scanner.next()) }
        try replica.endRound()
        if replica.isStaged, !isLive {
            try replica.apply()
            scanner.committed()
            try replica.begin()
        }
        try replica.flush()
        return result(of: scanner)
    }

    private static func result(of scanner: ChangeScanner) -> [String: String] {
        ["read": "\(scanner.readBytes)", "missed": ChangeWatch.missedChange?.debugDescription ?? "null"]
    }

    private static func losses(of watch: ChangeWatch) -> [String: String] {
        var events: FileEvents?
        let time = ContinuousClock().measure { events = watch.take() }
        let isLost = ["names": events?.names == nil, "inodes": events?.inodes == nil, "ranges": events?.ranges == nil]
        return ["lost": "\(isLost.filter(\.value).keys.sorted())", "milliseconds": "\(time / .milliseconds(1))"]
    }

    private static func respond(_ fields: [String: String]) {
        print("{" + fields.map { "\"\($0.key)\": \($0.value)" }.joined(separator: ", ") + "}")
        fflush(nil)
    }
}
