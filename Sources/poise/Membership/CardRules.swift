/// The card that `poise invite --card` is to write.
struct CardRequest: Equatable {
    /// In place of a folder: the files go to the standard output, as a tar archive.
    static let stream = "-"

    var folder: String
    /// A file that takes the place of the cluster's own installer.
    var installer: String?

    /// Nil if neither is given.
    init?(folder: String?, installer: String?) throws(Failure) {
        guard folder != nil || installer != nil else { return nil }
        guard let folder else { throw Failure("--installer is for a card: add --card FOLDER") }
        guard !folder.isEmpty else {
            throw Failure("--card needs a value, as in: poise invite cellar --card /media/me/bootfs")
        }
        guard folder != Self.stream || installer == nil else { throw Failure("--installer needs a card's folder") }
        (self.folder, self.installer) = (folder, installer)
    }
}

/// What a card can take. The device checks this before it invites, because `--replace` can't be undone.
struct CardLimits: Codable, Equatable {
    private static let megabyte = 1_000_000
    /// For the small files, and for an update of the kernel in the first boot.
    private static let spareBytes = 20 * megabyte

    var freeBytes: Int?
    /// As in the names of installers.
    var cpu: String?
    /// The version of an installer that the user has chosen. The device then sends none.
    var ownVersion: String?

    /// - Throws: if the card can't take this installer.
    func check(_ installer: InstallerFile) throws(Failure) {
        if let cpu, let other = installer.cpu, cpu != other {
            throw Failure(
                "the card has a system for \(cpu), and the installer is for \(other): add --installer "
                    + "poise-\(installer.version)-\(cpu).run")
        }
        let needed = installer.bytes + Self.spareBytes
        if let freeBytes, freeBytes < needed {
            throw Failure(
                "the card's boot partition has \(freeBytes / Self.megabyte) MB free, and \(needed / Self.megabyte) MB "
                    + "are needed: delete files there, or invite the device without --card")
        }
    }

    /// - Throws: if the user's installer would give the new device another version than the cluster has.
    func check(clusterVersion: String) throws(Failure) {
        guard let ownVersion, ownVersion != clusterVersion else { return }
        throw Failure("the installer has version \(ownVersion), and the cluster has \(clusterVersion): use that one")
    }
}

/// What the first lines of a .run file say.
struct InstallerFile: Equatable {
    static let headBytes = 200

    var version: String
    /// Nil for a build that is no release.
    var cpu: String?
    var bytes: Int

    /// Nil for any other file.
    init?(head: String, bytes: Int) {
        guard let match = head.prefixMatch(of: #/#!/bin/sh\n# Installs Poise (\S+) on a device: sudo sh (\S+)/#) else {
            return nil
        }
        (version, self.bytes) = (String(match.1), bytes)
        cpu = ["arm64", "amd64"].first { match.2.hasSuffix("-\($0).run") }
    }
}

/// What is in the folder that the user has named as a card's boot partition.
struct BootPartition {
    /// Where a running system has its own.
    private static let ownPaths = ["/boot", "/boot/firmware"]
    private static let seedFiles = ["user-data", "meta-data"]

    /// Absolute and without links.
    var path: String
    var names: [String]
    var userData = ""
    var vendorData = ""
    var kernelOptions = ""

    /// Nil if the names of its kernels don't tell.
    var cpu: String? { names.contains(where: ["kernel8.img", "kernel_2712.img"].contains) ? "arm64" : nil }

    /// - Throws: if cloud-init wouldn't start Poise from here, or if Poise would overwrite something.
    func check() throws(Failure) {
        guard !Self.ownPaths.contains(path) else {
            throw Failure("\(path) belongs to this computer's own system: name the folder of the new card")
        }
        guard names.contains("config.txt") || names.contains("cmdline.txt") else {
            throw Failure(
                "\(path) is no boot partition, as it has no config.txt: name the card's partition bootfs. "
                    + "Raspberry Pi Imager ejects the card, so put it in again")
        }
        if let missing = Self.seedFiles.first(where: { !names.contains($0) }) {
            throw Failure(
                "\(path) has no file \(missing), so its system doesn't use cloud-init: write Raspberry Pi OS 13 or "
                    + "newer onto the card, or invite the device without --card")
        }
        guard !kernelOptions.contains("cloud-init=disabled") else {
            throw Failure("\(path)/cmdline.txt switches cloud-init off: remove cloud-init=disabled there")
        }
        let disabling = #/\nvendor_data:[^\n]*?(?:\n[ \t][^\n]*?)*?enabled: *["']?(?:false|no|off)/#.ignoresCase()
        guard !("\n" + Self.settings(in: userData)).contains(disabling) else {
            throw Failure("\(path)/user-data switches vendor_data off, which starts Poise: remove that setting")
        }
        guard vendorData.contains(CardLayout.hookMark) || Self.settings(in: vendorData).isEmpty else {
            throw Failure(
                "\(path) has a file vendor-data, which Poise would overwrite: move its settings into user-data, "
                    + "and delete it")
        }
    }

    /// Without comments and empty lines.
    private static func settings(in text: String) -> String {
        text.split(whereSeparator: \.isNewline).filter {
            !String($0).trimmed.isEmpty && !String($0).trimmed.hasPrefix("#")
        }.joined(separator: "\n")
    }
}

/// The files that Poise adds to a boot partition. compose/install/parts/join-from-card reads and removes them.
enum CardLayout {
    static let folder = "poise-join"
    static let installer = "\(folder)/installer.run"
    static let script = "\(folder)/join"
    static let invitation = "\(folder)/invitation"
    static let hook = "vendor-data"
    static let status = "poise-status.txt"
    /// In the order in which they are written: a card with an invitation has all that it needs.
    static let files = [installer, script, hook, invitation, status]
    static let hookMark = "poise invite --card"

    /// cloud-init runs a boothook in every boot, also after a power cut. It keeps copies, so this has no secret.
    static let hookText = """
        #cloud-boothook
        #!/bin/sh
        # Written by \(hookMark). The device deletes this file when it has joined.
        for script in /boot/firmware/\(script) /boot/\(script); do
            if [ -f "$script" ] && mkdir /run/poise-join 2>/dev/null; then
                systemd-run --no-block --collect --unit poise-join /bin/bash "$script"
            fi
        done

        """

    /// The device replaces it as soon as it starts.
    static func statusText(name: String, site: String, validUntil: String) -> String {
        """
        Not started: this card is to join the cluster \(site) as \(name), until \(validUntil).

        If this text is still here after the device was on for some minutes, cloud-init has not read the file
        \(hook). It does so only if Poise was put on the card before its first boot. Flash the card again and
        repeat poise invite. Or run this on the device, and once more if it reboots:
        sudo bash /boot/firmware/\(script)

        """
    }
}
