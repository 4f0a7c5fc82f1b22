/// Something that the operator should know and can change. ``SiteState/problems`` finds them.
public struct SiteProblem: Codable, Hashable, Sendable {
    /// What is wrong, and where. It stays the same as long as the problem does: `silent/attic`.
    public var id: String
    /// Block time at which it began, milliseconds since 1970; nil if nobody knows.
    public var since: Int64?
    /// For people.
    public var text: String
    public var remedy: String
    /// Only for ``Kind/lostWrites``.
    public var lostWrites: [LostWrites]?

    /// - Parameters:
    ///   - subject: the name of the device or app, or `site`.
    ///   - detail: what the kind's words leave open.
    ///   - remedy: nil for that of the kind.
    package init(_ kind: Kind, _ subject: String, _ detail: String = "", since: Int64? = nil, remedy: String? = nil) {
        let words = kind.words(subject, detail)
        id = "\(kind.rawValue)/\(subject)"
        self.since = since
        text = words.begin
        self.remedy = remedy ?? words.remedy
    }

    /// Nil if a newer version has found the problem.
    public var kind: Kind? { Self.parts(of: id).kind }
    /// The name of the device or app, or `site`.
    public var subject: String { Self.parts(of: id).subject }
    public var device: String? { kind?.scope == .device ? subject : nil }
    public var app: String? { kind?.scope == .app ? subject : nil }
    /// Whether nothing is wrong now. Such a problem isn't counted, and only an outage causes an alert.
    public var isWarning: Bool { [.operator, .pair, .setAside, .unprotected, .outage].contains(kind) }

    /// What was wrong, for a problem that is over.
    public static func ending(of id: String) -> String {
        let (kind, subject) = parts(of: id)
        return kind?.words(subject, "").end ?? id
    }

    /// Milliseconds without a block after which the site doesn't work.
    public static let longestBlock: Int64 = 60_000

    /// That the site has stopped, which the chain can't know; nil if it works.
    ///
    /// - Parameters:
    ///   - idle: milliseconds since the last block.
    ///   - reason: why there is no block.
    public static func stop(idle: Int64, reason: String) -> SiteProblem? {
        idle < longestBlock ? nil : SiteProblem(.stopped, "site", reason)
    }

    private static func parts(of id: String) -> (kind: Kind?, subject: String) {
        let kind = id.prefix { $0 != "/" }
        return (Kind(rawValue: String(kind)), String(id.dropFirst(kind.count + 1)))
    }
}

extension SiteProblem {
    public enum Scope: Sendable { case site, device, app }

    /// The chain records these names when it was told of a problem, so they never change.
    public enum Kind: String, CaseIterable, Sendable {
        case stopped, quorum, address, `operator`, pair, repository, check, rollout, proxy
        case clone, restored, silent, slow, disk, wear, heat, voltage
        case failed, waiting, restarting, unhealthy, disturbed, update, copy, certificate, backup, trial, image, job
        case outOfMemory = "out-of-memory"
        case missedChange = "missed-change"
        case lostWrites = "lost-writes"
        case failedDisk = "failed-disk"
        case missingDisk = "missing-disk"
        case strayFiles = "stray-files"
        case setAside = "set-aside"
        case harmed, unencrypted, theft, growing, preempted, hardware, unprotected, outage

        public var scope: Scope { words("", "").scope }

        /// Milliseconds that it must last before the operator is told, so that a restart is no cause for that.
        public var alertDelay: Int64 {
            switch self {
            case .disk, .missedChange, .lostWrites, .failedDisk, .harmed, .growing, .preempted, .outage: 5_000
            case .silent, .clone: 15_000
            // An app that only had to wait for its database works by then.
            case .restarting, .outOfMemory: 30_000
            default: 60_000
            }
        }
    }
}

extension SiteProblem.Kind {
    fileprivate struct Words {
        let scope: SiteProblem.Scope
        let begin: String
        let end: String
        let remedy: String

        init(_ scope: SiteProblem.Scope, _ begin: String, end: String, _ remedy: String) {
            (self.scope, self.begin, self.end, self.remedy) = (scope, begin, end, remedy)
        }
    }

    private func wordsOfSecurity(_ name: String, _ detail: String) -> Words {
        guard self == .theft else {
            return Words(
                .device, "\(name) has no WireGuard, so no traffic of apps passes between it and the other devices",
                end: "\(name) had no WireGuard",
                "on \(name): sudo modprobe wireguard. If that fails, update its kernel. "
                    + "To send the traffic of all apps unencrypted instead: sudo poise configure --encryption off"
            )
        }
        return Words(
            .site, "not all that the stolen \(detail) knew has been replaced yet",
            end: "not all that a stolen device knew had been replaced", "sudo poise dismiss \(detail) --stolen")
    }

    fileprivate func words(_ name: String, _ detail: String) -> Words {
        switch self {
        case .pair, .repository, .check, .rollout, .proxy, .backup, .trial, .image, .job: wordsOfCare(name, detail)
        case .disk, .wear, .missedChange, .lostWrites, .failedDisk, .missingDisk, .strayFiles, .setAside:
            wordsOfStorage(name, detail)
        case .unencrypted, .theft: wordsOfSecurity(name, detail)
        case .outOfMemory, .growing, .preempted: wordsOfMemory(name, detail)
        case .stopped, .unprotected, .outage: wordsOfFailures(detail)
        case .quorum:
            Words(
                .site, "if one more device is lost, the cluster can't start or move apps any more",
                end: "too many devices were silent",
                "bring \(detail) back, or remove what is lost: sudo poise dismiss \(detail.prefix { $0 != "," })")
        case .address:
            Words(
                .site, "another host has the virtual IP, too: \(detail)",
                end: "another host had the virtual IP",
                "give that host another one, and keep your router from handing it out. Or: sudo poise configure --address OTHER"
            )
        case .operator:
            Words(
                .site, "only \(detail) can manage the cluster", end: "only one device could manage the cluster",
                "on \(detail): sudo poise operator add DEVICE")
        // The device that has noticed these two says what is wrong, and what to do.
        case .clone: Words(.device, detail, end: "two devices had the key of \(name)", "sudo poise doctor")
        case .restored:
            Words(.device, detail, end: "\(name) had started from an older image of its disk", "sudo poise doctor")
        case .silent:
            Words(
                .device, "\(name) is silent", end: "\(name) was silent",
                "check its power and its network. If it is lost: sudo poise dismiss \(name)")
        case .slow: Words(.device, "\(name) is slow: \(detail)", end: "\(name) was slow", "sudo poise doctor")
        case .heat:
            Words(
                .device, "\(name) has \(detail) °C, and becomes slower", end: "\(name) was too hot",
                "give it air or a cooler")
        case .voltage:
            Words(
                .device, "the power supply of \(name) is too weak", end: "the power supply of \(name) was too weak",
                "use the supply made for this device, and a short cable")
        case .failed: Words(.app, "\(name) \(detail)", end: "\(name) had failed", "sudo poise logs \(name)")
        case .waiting:
            Words(.app, "\(name) runs nowhere\(detail)", end: "\(name) ran nowhere", "sudo poise explain \(name)")
        case .restarting:
            Words(.app, "\(name) keeps crashing: \(detail)", end: "\(name) kept crashing", "sudo poise logs \(name)")
        case .unhealthy:
            Words(.app, "\(name) is unhealthy: \(detail)", end: "\(name) was unhealthy", "sudo poise logs \(name)")
        case .harmed:
            Words(
                .app, "this version of \(name) no longer moves live: \(detail)", end: "a move had harmed \(name)",
                "look for the cause: sudo poise logs \(name). It can still move by a restart: sudo poise move \(name) --restart"
            )
        case .hardware:
            Words(.app, "\(name) lacks its hardware: \(detail)", end: "\(name) lacked its hardware", "plug it in again")
        case .disturbed:
            Words(
                .app, "\(name) was disturbed: \(detail)", end: "somebody else had changed the container of \(name)",
                "use poise stop, restart and up --pull, and keep tools such as Watchtower away from containers named poise-app-*"
            )
        case .update:
            Words(
                .app, "\(name) can't be updated, because its data has not moved: \(detail)",
                end: "\(name) could not be updated", "sudo poise explain \(name)")
        case .copy:
            Words(
                .app, "\(name) \(detail)", end: "\(name) was not replicated in time",
                "add a device that can run it (sudo poise invite NAME), or give it the label poise.protect: off")
        case .certificate:
            Words(
                .app, "the certificate of \(name) \(detail)", end: "the certificate of \(name) was running out",
                "renew it. Many programs read a new one only when they are started again")
        }
    }

    private func wordsOfFailures(_ detail: String) -> Words {
        switch self {
        case .unprotected:
            Words(
                .site, "the data of \(detail) has neither a standby nor a backup",
                end: "data had neither a standby nor a backup",
                "set up backups (sudo poise backups). sudo poise volumes shows where each piece of data is")
        case .outage:
            Words(
                .site, "the cluster was down \(detail), as in a power outage", end: "the cluster was down",
                "nothing, if all apps run again: sudo poise ps")
        default:
            Words(
                .site, "the cluster can't start or move apps: \(detail)",
                end: "the cluster could not start or move apps",
                "bring the silent devices back. Until then, apps that could fail over may be silent: if those devices "
                    + "are off, run sudo poise unfence on the others. If they are lost: sudo poise recover")
        }
    }

    private func wordsOfMemory(_ name: String, _ detail: String) -> Words {
        switch self {
        case .growing:
            Words(
                .app, "the memory of \(name) keeps growing: \(detail)", end: "the memory of \(name) kept growing",
                "give it a mem_limit, so that a leak harms no other app. To free the memory: sudo poise restart \(name)"
            )
        case .preempted:
            Words(
                .app, "\(name) is stopped, because \(detail)", end: "\(name) was stopped for a more important app",
                "stop another app, or add a device (sudo poise invite NAME)")
        default:
            Words(
                .app, "\(name) is out of memory: \(detail)", end: "\(name) was out of memory",
                "raise its mem_limit, or make room on its device. Its output: sudo poise logs \(name)")
        }
    }

    private func wordsOfStorage(_ name: String, _ detail: String) -> Words {
        switch self {
        case .disk:
            Words(
                .device, "the disk of \(name) is \(detail)", end: "the disk of \(name) was nearly full",
                "delete files there. Images that no container uses: sudo docker image prune --all. Unused data: sudo poise volumes"
            )
        case .lostWrites:
            Words(.app, detail, end: "\(name) had lost writes", "sudo poise volumes")
        case .failedDisk:
            Words(
                .device, "the disk of \(name) has stopped answering, or is read-only",
                end: "the disk of \(name) had failed",
                "switch \(name) off and on. If its disk stays so, replace it, and run: sudo poise invite \(name) --replace"
            )
        case .missingDisk:
            Words(
                .device, "apps on \(name) can't work, because nothing is mounted at \(detail)",
                end: "a disk of \(name) was not mounted", "connect the disk, and mount it. The apps then start")
        case .strayFiles:
            Words(
                .device, "no app gets the files in \(detail) on \(name), because that folder has moved with its app",
                end: "\(name) had files that no app got",
                "send them with sudo poise cp, and delete the folder. An app whose folder people or programs of "
                    + "\(name) write to needs the label poise.pin")
        case .setAside:
            Words(
                .device, "\(name) keeps \(detail) MB of earlier states of data, from rollbacks, restores or failovers",
                end: "earlier states of data took much room on \(name)",
                "sudo poise volumes lists them. To delete them: sudo poise volumes remove --set-aside --on \(name)")
        case .wear:
            Words(
                .device, "the disk of \(name) has reached the end of its life", end: "the disk of \(name) was worn out",
                "move the apps away (sudo poise drain \(name)), and replace it")
        default:
            Words(
                .device,
                "the kernel of \(name) has not reported a change of an app's file. Poise has repaired the snapshot, and now "
                    + "compares files in full there, so apps pause for longer",
                end: "the kernel of \(name) had not reported a change of a file",
                "make a new backup (sudo poise backups now). Report this as a bug, with the kernel's version and the "
                    + "log on \(name): sudo docker logs poise-migrator")
        }
    }

    private func wordsOfCare(_ name: String, _ detail: String) -> Words {
        switch self {
        case .pair:
            Words(
                .site,
                "the cluster has two devices, and can't lose one: the other would keep its own apps, but start none of the lost one's",
                end: "the cluster had only two devices",
                "add a third device, or a witness such as a NAS: sudo poise invite --witness NAME")
        case .proxy:
            Words(
                .site, "the proxy is outdated: if port 443 is forwarded to the cluster, the internet reaches \(detail)",
                end: "the proxy served private names to every client",
                "update all devices. Then, in a project with the label poise.web: sudo poise up")
        case .repository:
            Words(
                .site, "the list of the cluster's apps \(detail)", end: "the cluster's backups were too old",
                "sudo poise backups")
        case .check:
            Words(
                .site, "the check of the backups has failed \(detail)", end: "the check of the backups had failed",
                "sudo poise backups check")
        case .rollout:
            Words(
                .site, detail, end: "a restart or update of the devices had stopped",
                "look after that device (sudo poise doctor, there). Then let it take apps again: sudo poise reboot --cancel"
            )
        case .backup:
            Words(.app, "\(name) \(detail)", end: "the backup of \(name) was too old", "sudo poise backups now \(name)")
        case .job:
            Words(
                .app, "the job \(name) has missed its next run, because it \(detail)", end: "\(name) had missed a run",
                "sudo poise logs \(name). If it hangs: sudo poise restart \(name)")
        case .trial:
            Words(
                .app, "a restore test of \(name) \(detail)", end: "the backup of \(name) was not known to work",
                "sudo poise backups test \(name). If it can't work without a network, give it the label poise.backup.trial: files"
            )
        default:
            Words(
                .app, "\(name) has not updated itself: \(detail)", end: "\(name) could not update itself",
                "sudo poise logs \(name). To update it by hand: sudo poise up --pull")
        }
    }
}
