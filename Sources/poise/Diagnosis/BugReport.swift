import Glibc
import PlannerAPI

/// `poise doctor --report`: one text file about this device. It also works while Docker or a service doesn't, so each
/// part may fail or hang without ending the report.
enum BugReport {
    private static let partSeconds = 90
    private static let diskTestMegabytes = 32
    private static let diskTestSyncs = 100
    private static let recent = "168h"
    private static let labelWidth = 18
    /// All others may contain a password, an invitation or a private path, so the report has only their names.
    private static let publicSettings = [
        "TAG", "ELECTION", "EXPECT", "WITNESS", "ISOLATION", "ENCRYPTION", "HOST_NETWORK", "ACCEPT_MOVES",
        "MAINTENANCE",
    ]

    /// - Parameter chosen: `-` is the standard output.
    static func write(to chosen: String?) throws {
        let file = chosen ?? "poise-report-\(Installation.device)-\(output("date", "+%Y%m%d-%H%M%S")).txt"
        guard file != "-" else { return Terminal.say(text) }
        guard !Files.exists(file) else { throw Failure("\(file) exists already: choose another name, or remove it") }
        guard Files.isFolder(file.folder) else {
            throw Failure("there is no folder \(file.folder): choose another path")
        }
        let shown = file.hasPrefix("/") ? file : "./\(file)"
        let report = text + "\n"
        do {
            // The user may have a file with the name of the usual draft.
            let draft = try Files.temporaryFile(file)
            defer { unlink(draft) }
            try Files.replace(draft, by: report)
            try Files.rename(draft, to: file)
        } catch {
            throw Failure("\(shown) can't be written: choose another folder")
        }
        Files.giveToUser(file)
        Terminal.say(
            "Wrote \(shown). It leaves out keys, and the settings and logs of apps. Read it before you share it.")
    }

    private static var text: String {
        let poise = CommandFolder.installedCommand
        // In a project's folder the command would show only that project.
        let events = ["env", "-C", "/", poise, "events", "--since", recent, "--until", "\(time(nil))"]
        let sections: [(String, () -> [String])] = [
            ("Hardware", hardware), ("Kernel and system", system), ("Docker and Poise", services),
            ("Self-test", { log("docker", "exec", "poise-migrator", "migrator", "preflight") }),
            ("Speed of the disk", disk), ("Speed of the ciphers", ciphers), ("Problems now", { log(poise, "doctor") }),
            ("Cluster", { log(poise, "status") }), ("Devices", { log(poise, "nodes") }),
            ("Recent moves", { Array(log(poise, "moves").prefix(21)) }), ("Recent events", { log(events).suffix(50) }),
            ("Recent warnings of the services", warnings),
            ("Recent errors of the kernel", { output("dmesg", "--level=emerg,alert,crit,err").lines.suffix(20) }),
        ]
        let date = output("date", "-u", "+%Y-%m-%d %H:%M UTC")
        var lines = ["Report of Poise \(CommandFolder.version) on \(Installation.device), \(date)"]
        for (title, describe) in sections {
            Terminal.note(title)
            let found = describe()
            lines += ["", "## \(title)", ""] + (found.isEmpty ? ["none"] : found)
        }
        return lines.map(withoutSecrets).joined(separator: "\n")
    }

    /// No part of the report has the environment or the output of an app. But messages quote what users and servers
    /// have given them. So this hides an app's command in Docker's errors, all of a URL but its scheme, the value after
    /// a word such as `password`, and whatever is as long as a key.
    static func withoutSecrets(_ line: String) -> String {
        let named =
            #/
            (?i)((?:password|passwd|secret|token|authorization|api[-_]?key)[a-z_]*["']?[=:]\x20?)
            (?:(?:bearer|basic)\x20)?\S+
            /#
        return line.replacing(#/exec: ".*(: [^:]*)$/#) { "exec: [hidden]\($0.1)" }
            .replacing(#/exec: ".*/#, with: "exec: [hidden]")
            .replacing(#/([a-z][a-z0-9+]*:\/\/)\S+/#) { "\($0.1)[hidden]" }
            .replacing(named) { "\($0.1)[hidden]" }
            .replacing(#/[A-Za-z0-9+_=\-]{40,}/#, with: "[hidden]")
            .replacing(#/\p{Cc}/#, with: " ")
    }

    private static func limited(_ words: [String]) -> Program {
        Program(words).setting(["LC_ALL": "C"]).limited(toSeconds: partSeconds)
    }

    private static func log(_ words: String...) -> [String] { log(words) }

    private static func log(_ words: [String]) -> [String] {
        guard let result = try? limited(words).log() else { return [] }
        return result.lines
            + (result.status == Program.timedOut ? ["\(words[0]) has not answered within \(partSeconds) s"] : [])
    }

    private static func output(_ words: String...) -> String { limited(words).answer ?? "" }

    private static func fact(_ label: String, _ value: String?) -> String {
        let padding = String(repeating: " ", count: max(labelWidth - label.count, 0) + 1)
        return label + padding + (value.flatMap { $0.isEmpty ? nil : $0 } ?? "unknown")
    }

    private static func firstFile(_ paths: String...) -> String? {
        paths.lazy.compactMap(Files.text).first?.filter { $0 != "\0" }.trimmed
    }

    /// Of a file with lines of `NAME: VALUE`.
    private static func field(_ names: String..., of path: String) -> String {
        let rows = (Files.text(of: path) ?? "").lines.map {
            $0.split(separator: ":", maxSplits: 1).map { String($0).trimmed }
        }
        return rows.first { $0.count == 2 && names.contains($0[0]) }?[1] ?? ""
    }

    private static func hardware() -> [String] {
        let memory = ["MemTotal", "MemAvailable", "SwapTotal"].map { name in
            "\(name): \((Int(field(name, of: "/proc/meminfo").prefix(while: \.isNumber)) ?? 0) >> 10) MB"
        }
        let heat = firstFile("/sys/class/thermal/thermal_zone0/temp").flatMap { Int($0) }
        let link = CommandFolder.hostStep(["interface"]).answer ?? ""
        let speed = firstFile("/sys/class/net/\(link)/speed").flatMap { Int($0) }
        let processor = field("model name", "CPU part", of: "/proc/cpuinfo")
        return [
            fact("model", firstFile("/proc/device-tree/model", "/sys/class/dmi/id/product_name")),
            fact("CPU", "\(output("nproc")) cores, \(output("uname", "-m")), \(processor)"),
            fact("CPU features", field("flags", "Features", of: "/proc/cpuinfo")),
            fact("memory", memory.joined(separator: "  ")), fact("temperature", heat.map { "\($0 / 1_000) °C" }),
        ] + (Program.exists("vcgencmd") ? [fact("throttling", output("vcgencmd", "get_throttled"))] : []) + [
            fact("network link", "\(link), \(speed.map(String.init) ?? "unknown") Mbit/s")
        ]
    }

    private static func system() -> [String] {
        let wanted = ["diag", "wireguard", "vxlan", "nf_tables", "overlay"]
        let modules = (firstFile("/proc/modules") ?? "").lines.map { $0.prefix { $0 != " " } }
        let minutes = (Int(firstFile("/proc/uptime")?.prefix(while: \.isNumber) ?? "") ?? 0) / 60
        let load = (firstFile("/proc/loadavg") ?? "").split(separator: " ").prefix(3).joined(separator: " ")
        return [
            fact("system", SettingsFile(path: "/etc/os-release")["PRETTY_NAME"]?.filter { $0 != "\"" }),
            fact("kernel", output("uname", "-rv")), fact("page size", "\(getpagesize()) bytes"),
            fact("cgroups", "version \(Files.exists("/sys/fs/cgroup/cgroup.controllers") ? 2 : 1)"),
            fact("modules", modules.filter { name in wanted.contains { name.contains($0) } }.joined(separator: " ")),
            fact("uptime and load", "\(minutes) min, \(load)"),
        ]
    }

    private static func services() -> [String] {
        let engine = "{{.ServerVersion}}, {{.Driver}}, {{.CgroupDriver}}, {{.SecurityOptions}}"
        let state = "{{.Config.Image}}, {{.State.Status}}, {{.RestartCount}} restarts"
        let criu = output("criu", "--version").lines.first?.trimmingPrefix("Version: ")
        let settings =
            Installation.settings.lines + SettingsFile(path: "\(Installation.settingsFolder)/settings.env").lines
        return [fact("Docker", output("docker", "info", "-f", engine)), fact("CRIU", criu.map(String.init))]
            + Installation.services.map { fact($0, output("docker", "inspect", "poise-\($0)", "-f", state)) }
            + settings.compactMap { line in
                guard let (_, name, value) = line.wholeMatch(of: #/POISE_([A-Z_]+)=(.*)/#)?.output else { return nil }
                if publicSettings.contains(String(name)) || name.hasSuffix("_TAG") { return line }
                return value.isEmpty ? nil : "POISE_\(name) is set"
            }
    }

    private static func disk() -> [String] {
        let docker = output("docker", "info", "-f", "{{.DockerRootDir}}")
        let folder = Files.isFolder(docker) ? docker : "/var/lib"
        let row = (output("df", "-h", "--output=source,fstype,avail,size", folder).lines.last ?? "").split(
            separator: " ")
        guard row.count == 4 else { return [] }
        let drive = output("lsblk", "-no", "PKNAME", String(row[0])).lines.first ?? ""
        let lines = [
            fact("file system", "\(row[1]) on \(row[0]), \(row[2]) of \(row[3]) free"),
            fact("model", firstFile("/sys/block/\(drive)/device/model", "/sys/block/\(drive)/device/name")),
        ]
        guard DiskSpace(of: folder)?.freeMegabytes ?? 0 >= 10 * diskTestMegabytes,
            let name = try? Files.temporaryFile("\(folder)/poise")
        else { return lines + ["The disk is too full for a test."] }
        // The open file has no name, so an interrupted test leaves nothing behind.
        let handle = open(name, O_RDWR | O_CLOEXEC)
        unlink(name)
        defer { close(handle) }
        let file = "/proc/\(getpid())/fd/\(handle)"
        func measure(_ words: String..., shown: (_ seconds: Substring, _ rate: Substring) -> String = { "\($1)" })
            -> String
        {
            let last = log(["dd"] + words).last ?? ""
            return last.firstMatch(of: #/ copied, (\S+) s, (.*)/#).map { shown($0.1, $0.2) } ?? last
        }
        // Random bytes, because a file system may compress zeros.
        let written = measure("if=/dev/urandom", "of=\(file)", "bs=1M", "count=\(diskTestMegabytes)", "conv=fsync")
        let read = measure("if=\(file)", "of=/dev/null", "bs=1M", "iflag=direct")
        let synced = measure("if=/dev/urandom", "of=\(file)", "bs=4k", "count=\(diskTestSyncs)", "oflag=dsync") {
            seconds, _ in
            "\(diskTestSyncs) of 4 KiB in \(seconds) s"
        }
        return lines + [fact("write", written), fact("read", read), fact("synced writes", synced)]
    }

    /// With the OpenSSL of Poise's images, which encrypts and hashes all that devices send to each other.
    private static func ciphers() -> [String] {
        ["aes-128-gcm", "chacha20-poly1305", "sha256"].map { cipher in
            let options = ["speed", "-mr", "-elapsed", "-seconds", "1", "-bytes", "16384", "-evp", cipher]
            let line = limited(BundledProgram.openssl.words + options).answer?.lines.first { $0.hasPrefix("+F:") }
            let rate = line?.split(separator: ":").last.flatMap { Double($0) }
            return fact(cipher, rate.map { "\(Int($0 / 1e6)) MB/s on one core" })
        }
    }

    private static func warnings() -> [String] {
        Installation.services.flatMap { service in
            let lines = log("docker", "logs", "--since", recent, "poise-\(service)")
            let grave = lines.filter {
                $0.split { !$0.isLetter }.contains { ["warning", "error", "critical"].contains($0) }
            }
            return grave.suffix(15).map { "\(service): \($0)" }
        }
    }
}
