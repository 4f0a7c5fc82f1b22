import Contracts
import Glibc
import Runtime
import Transport

/// Serves the installer and a script for one new device, for an hour, or puts both on its card.
struct InstallerOffer {
    private static let prefix = "invitation-"
    /// 7703 and 7704 are those of the dashboard and of the name server, also while these don't listen.
    private static let ports = [7702] + Array(7705...7711)
    private static let mostPeers = 8
    private static let presenceSeconds = 30
    private static let defaultNetwork = "10.99.0.0/16"

    let name: String
    var isWitness = false
    let installer = "\(Installation.stateFolder)/poise-\(CommandFolder.version).run"

    var folder: String { "\(Installation.stateFolder)/\(Self.prefix)\(name)" }
    private var container: String { "poise-\(Self.prefix)\(name)" }
    private var isServed: Bool { get throws { try Docker.containers([container]).contains(where: \.isRunning) } }

    func printJoinCommand(_ makeToken: () async throws -> String) async throws {
        try await Self.prepare()
        let token = try await makeToken()
        let (address, pin) = try await serve()
        try Files.replace("\(folder)/join", by: try await script(token: token, address: address, pin: pin), mode: 0o644)
        if isWitness {
            Terminal.warn(
                "If \(name) has another CPU architecture, first copy the installer for that there, and end the "
                    + "join command with: sudo sh -s -- --installer FILE")
        }
        Terminal.warn("Run this join command on \(name) within an hour:")
        // Debian has only one of the two.
        let curl = "curl -fsSk --pinnedpubkey \(pin) \(address)/join"
        Terminal.say("{ \(curl) || wget -qO- --no-check-certificate --pinnedpubkey=\(pin) \(address)/join; } | sudo sh")
    }

    /// Removes the invitations of devices that have joined and those that are too old, and waits for a first block.
    private static func prepare() async throws {
        let facts = try Installation.facts
        let members = try await facts.devices()
        for entry in Files.names(in: Installation.stateFolder) where entry.hasPrefix(prefix) {
            let old = InstallerOffer(name: String(entry.dropFirst(prefix.count)))
            if members.contains(old.name) { Docker.program("rm", "-f", old.container).succeeds() }
            if try !old.isServed { Files.remove(old.folder) }
        }
        for _ in 0..<presenceSeconds {
            if (try? await facts.isPresent(Installation.device)) == true { return }
            try await Task.sleep(for: .seconds(1))
        }
    }

    /// On any address.
    private static func isUsed(_ port: Int) -> Bool {
        let listens = "0A"
        let table = ["/proc/net/tcp", "/proc/net/tcp6"].compactMap(Files.text).joined()
        let rows = table.lines.map { $0.split(separator: " ") }
        return rows.contains { $0.count > 3 && $0[3] == listens && Int($0[1].suffix(4), radix: 16) == port }
    }

    /// - Returns: the URL of the folder, and the pin of the server's key.
    func serve() async throws -> (address: String, pin: String) {
        guard let host = Installation.addresses.first else {
            throw Failure("this device has no IPv4 address: connect it to the network of the new one")
        }
        try Files.makeFolder(folder, mode: 0o700)
        chown(folder, Installation.serviceUser, Installation.serviceUser)
        try Program("ln", "-f", installer, "\(folder)/poise.run").run()
        Docker.program("rm", "-f", container).succeeds()
        guard let port = Self.ports.first(where: { !Self.isUsed($0) }) else {
            throw Failure(
                "all ports for invitations are in use: let the invited devices join first, or wait an hour until their "
                    + "invitations end")
        }
        try CommandFolder.hostStep(["open-port", "\(port)", "the new device can get the installer"]).run()
        let user = "\(Installation.serviceUser):\(Installation.serviceUser)"
        try Docker.program(
            "run", "-d", "--rm", "--name", container, "--label", "poise.service=\(container)", "--network", "host",
            "--user",
            user, "--userns", "host", "-v", "\(folder):/srv/share:ro", try Installation.image(of: "gossip"), "share",
            "/srv/share", "--port", "\(port)", "--minutes", "60"
        ).with(output: .nothing).run()
        let deadline = ContinuousClock.now + .seconds(Self.presenceSeconds)
        while try .now < deadline && isServed {
            let first = Docker.program("logs", container).answer?.lines.first ?? ""
            let told = (try? JSON.decode([String: String].self, from: Array(first.utf8))) ?? [:]
            if let path = told["address"], let pin = told["pin"] {
                return ("https://\(host):\(port)\(path.hasSuffix("/") ? path.dropLast() : path[...])", pin)
            }
            try await Task.sleep(for: .milliseconds(100))
        }
        throw Failure(
            "the installer can't be offered on port \(port): "
                + "\(try Docker.program("logs", container).log().lines.last ?? "")"
        )
    }

    private func variables(token: String) async throws -> [(name: String, value: String)] {
        var peers: [String] = []
        for address in Installation.addresses.prefix(1) + (try await Installation.facts.peers().map(\.host)) {
            if !address.isEmpty, !peers.contains(address) { peers.append(address) }
        }
        var settings = Installation.settings
        // Without a setting the services use this network.
        settings["POISE_NETWORK"] = settings["POISE_NETWORK"] ?? Self.defaultNetwork
        let shared = ["SITE", "OPERATOR", "NETWORK", "ELECTION", "PROTECT", "DATA"]
        return [("NAME", name), ("INVITATION", token), ("PEERS", peers.prefix(Self.mostPeers).joined(separator: ","))]
            + (isWitness ? [("WITNESS", "yes")] : [])
            + shared.compactMap { name in settings["POISE_\(name)"].map { (name, $0) } }
    }

    /// What the new device runs.
    func script(token: String, address: String, pin: String) async throws -> String {
        guard let checksum = Program("sha256sum", installer).answer?.prefix(while: \.isHexDigit) else {
            throw Failure("\(installer) can't be read: copy the .run file here and start it with sudo")
        }
        let megabytes = (Files.status(of: installer)?.st_size ?? 0) / 1_000_000
        let exports = try await variables(token: token).map { "    export POISE_\($0.name)='\($0.value)'" }
        return """
            #!/bin/sh
            # Installs Poise on the device \(name), for the cluster \(Installation.settings["POISE_SITE"] ?? "").
            main() {
                set -eu
                [ "$(id -u)" = 0 ] || { echo "run the join command with sudo at its end: … | sudo sh" >&2; exit 1; }
                folder=\(Installation.stateFolder)
                file=$folder/poise-joining.run
                mkdir -p "$folder"
                check() { echo "\(checksum)  $file" | sha256sum -c --status 2>/dev/null; }
                if [ "${1:-}" = --installer ]; then
                    cp "$2" "$file"
                    shift 2
                elif ! check; then
                    echo "Getting the installer from \(Installation.device), \(megabytes) MB"
                    if command -v curl >/dev/null; then
                        curl -fSk --progress-bar --retry 5 --pinnedpubkey '\(pin)' -o "$file.part" \\
                            '\(address)/poise.run'
                    else
                        wget -q --show-progress --no-check-certificate --pinnedpubkey='\(pin)' -O "$file.part" \\
                            '\(address)/poise.run'
                    fi
                    mv "$file.part" "$file"
                    check || { echo "The installer is incomplete: run the join command again." >&2; exit 1; }
                fi
                chmod 755 "$file"
            \(exports.joined(separator: "\n"))
                "$file" "$@" </dev/null
                rm -f "$file"
            }
            main "$@"

            """
    }
}

extension InstallerOffer {
    /// - Throws: if this device has no installer to pass on.
    init(for name: String, isWitness: Bool) throws(Failure) {
        self.init(name: name, isWitness: isWitness)
        guard Files.isFile(installer) else {
            throw Failure(
                "the installer is not on this device: copy the .run file here and start it with sudo. It changes "
                    + "nothing else")
        }
    }

    /// The card gets the installer too, so this device may be off when the new one starts.
    ///
    /// - Parameter inClient: what a client has found out about its card. It gets the files by the standard output.
    func put(onCard request: CardRequest, inClient: CardLimits?, _ makeToken: () async throws -> String) async throws {
        let card = request.folder == CardRequest.stream || inClient != nil ? nil : try Card(request)
        guard card != nil || isatty(STDOUT_FILENO) != 1 else {
            throw Failure("--card - prints a tar archive: send it to a file, or name the card's folder")
        }
        let limits = card?.limits ?? inClient ?? CardLimits()
        let bringsInstaller = limits.ownVersion == nil
        try limits.check(clusterVersion: CommandFolder.version)
        if bringsInstaller { try limits.check(InstallerFile(path: installer)) }
        try await Self.prepare()
        let token = try await makeToken()
        try await Files.withTemporaryFolder(in: Card.scratchParent) { scratch in
            try await writeCardFiles(token: token, in: scratch)
            if let card { return try card.write(from: scratch) }
            let files = CardLayout.files.filter { bringsInstaller || $0 != CardLayout.installer }
            try Program(["tar", "-chf", "-", "-C", scratch] + files).run()
        }
    }

    private func writeCardFiles(token: String, in folder: String) async throws {
        let validUntil = Self.time(milliseconds: try InvitationToken(text: token).invitation.expires)
        let settings = try await variables(token: token).map { "POISE_\($0.name)=\($0.value)\n" }.joined()
        let site = Installation.settings["POISE_SITE"] ?? ""
        let texts = [
            CardLayout.hook: CardLayout.hookText, CardLayout.invitation: settings + "VALID_UNTIL=\(validUntil)\n",
            CardLayout.status: CardLayout.statusText(name: name, site: site, validUntil: validUntil),
        ]
        try Files.makeFolder("\(folder)/\(CardLayout.folder)")
        for (file, text) in texts { try Files.replace("\(folder)/\(file)", by: text) }
        let links = [CardLayout.installer: installer, CardLayout.script: "\(CommandFolder.path)/parts/join-from-card"]
        for (file, target) in links where symlink(target, "\(folder)/\(file)") != 0 {
            throw FileError("write", "\(folder)/\(file)")
        }
    }

    private static func time(milliseconds: Int64) -> String {
        var (seconds, parts, text) = (time_t(milliseconds / 1_000), tm(), [UInt8](repeating: 0, count: 32))
        gmtime_r(&seconds, &parts)
        let count = strftime(&text, text.count, "%Y-%m-%d %H:%M UTC", &parts)
        return String(decoding: text[..<count], as: UTF8.self)
    }
}
