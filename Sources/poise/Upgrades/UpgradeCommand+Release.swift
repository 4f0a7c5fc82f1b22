import Contracts
import Glibc
import PlannerAPI
import Runtime

extension UpgradeCommand {
    /// Gives the cluster installers: the user's files, or those of a signed release at an address.
    func run() async throws {
        guard !places.isEmpty else {
            throw Failure(
                "use: poise upgrade ADDRESS, or poise upgrade FILE... with an installer such as "
                    + "poise-\(CommandFolder.version)-arm64.run for each CPU architecture")
        }
        let request = try ReleaseRequest(places, key: key)
        try Installation.needKey(try operatorOptions.file(common))
        guard let request else { return try await roll(out: places) }
        let architectures = try await Installation.facts.installerArchitectures()
        try await Files.withTemporaryFolder(in: Card.scratchParent) { folder in
            let files: [String]
            do {
                files = try ReleaseDownload(request, into: folder).installers(for: architectures)
            } catch let failure as Failure {
                throw Failure("nothing was changed, because \(failure)")
            }
            guard files.isEmpty else { return try await roll(out: files) }
            Terminal.say("This device has that version, \(CommandFolder.version), already. Nothing was changed.")
            let kept = "\(Installation.stateFolder)/poise-\(CommandFolder.version).run"
            guard Files.isFile(kept), try await Installation.facts.devices().count > 1 else { return }
            Terminal.say("If other devices have an older one: poise upgrade \(kept)")
        }
    }

    private func roll(out files: [String]) async throws {
        for file in files {
            guard Files.exists(file) else {
                throw Failure("there is no file \(Table.printable(file)), and an address begins with https://")
            }
            _ = try InstallerFile(path: file)
            let check = try Program("sh", Files.resolved(file), "--check").withoutSettings.log()
            guard check.succeeded || check.text.contains("This is the installer for") else {
                throw Failure("nothing was changed, because \(file) can't be installed here:\n\(check.text)")
            }
        }
        try await distribute(files.map(Files.resolved))
    }
}

/// Fetches a release from its address. Nothing of it is read or run before its signature has been verified.
private struct ReleaseDownload {
    private static let listName = "SHA256SUMS"
    private static let signatureName = "SHA256SUMS.minisig"
    private static let megabyte = 1_000_000
    private static let largestList = megabyte
    private static let largestInstaller = 2_000 * megabyte
    /// What a download leaves free for the apps on the same disk.
    private static let reserve = 300 * megabyte
    /// A download that gets nothing for so long has failed.
    private static let stallSeconds = "60"

    private let address: String
    private let folder: String
    /// The options by which minisign gets the public key.
    private let key: [String]

    /// - Throws: if there is no key. The address is never asked for one.
    init(_ request: ReleaseRequest, into folder: String) throws(Failure) {
        (address, self.folder) = (request.address, folder)
        let chosen = request.key ?? "\(CommandFolder.path)/release.pub"
        if Files.isFile(chosen) {
            key = ["-p", chosen]
        } else if chosen.wholeMatch(of: #/RW[A-Za-z0-9+/]{54}/#) != nil {
            key = ["-P", chosen]
        } else if request.key == nil {
            throw Failure(
                "the installer of this device has brought no key to check a release with: get the publisher's public "
                    + "key from a source that you trust, and add --key KEY")
        } else {
            throw Failure(
                "\(Table.printable(chosen)) is neither a file on this device nor a public key of minisign, which "
                    + "begins with RW")
        }
    }

    /// - Returns: the paths of the verified files; none if this device has the release's version.
    func installers(for architectures: Set<String>) throws -> [String] {
        guard let installed = ReleaseVersion(CommandFolder.version) ?? ReleaseVersion(poiseVersion) else {
            throw Failure("this build has no version number to compare a release with: name the installer's file")
        }
        let list = try verifiedList()
        return try list.installers(for: architectures, replacing: installed).map { installer in
            Terminal.note("Downloading \(installer.name)")
            let path = try download(installer.name, atMost: Self.largestInstaller)
            guard Program("sha256sum", path).answer?.prefix(while: \.isHexDigit) == installer.checksum[...] else {
                throw Failure("\(installer.name) is incomplete or altered: try again, or tell its publisher")
            }
            guard ReleaseVersion(try InstallerFile(path: path).version) == list.version else {
                throw Failure("\(installer.name) has another version than its name says: tell its publisher")
            }
            return path
        }
    }

    private func verifiedList() throws -> ReleaseList {
        let list = try download(Self.listName, atMost: Self.largestList)
        let signature = try download(Self.signatureName, atMost: Self.largestList)
        let check = try Program(BundledProgram.minisign.words + ["-V", "-m", list, "-x", signature] + key).log()
        guard check.succeeded else {
            let reason = Table.printable(check.lines.joined(separator: "; ").replacing("\(folder)/", with: ""))
            throw Failure(
                "the release's signature doesn't match the publisher's key (\(reason)). The release may be "
                    + "altered, or the address or the key is wrong: ask the publisher. If they have a new key, add "
                    + "--key KEY")
        }
        Terminal.note("The release has the publisher's signature")
        return try ReleaseList(Files.text(of: list) ?? "")
    }

    /// It uses the device's own curl or wget, which know its proxy and its certificate authorities.
    ///
    /// - Returns: the file's path.
    private func download(_ name: String, atMost largest: Int) throws(Failure) -> String {
        let (source, path) = ("\(address)/\(name)", "\(folder)/\(name)")
        let showsProgress = largest > Self.largestList && isatty(STDERR_FILENO) == 1
        let words: [String]
        if Program.exists("curl") {
            let patience = ["--connect-timeout", Self.stallSeconds, "--speed-time", Self.stallSeconds]
            words = ["curl", "-fSLg", showsProgress ? "-#" : "-s", "--retry", "2"] + patience + ["-o", path, source]
        } else if Program.exists("wget") {
            let progress = showsProgress ? ["--show-progress"] : []
            words = ["wget", "-nv", "--tries", "3", "--timeout", Self.stallSeconds] + progress + ["-O", path, source]
        } else {
            throw Failure("this device has neither curl nor wget: run apt-get install curl")
        }
        // A server may send without end, so the kernel stops the file's growth.
        let limit = min(largest, room)
        guard Program(["prlimit", "--core=0", "--fsize=\(limit)", "--"] + words).status() != 0 else { return path }
        guard let size = Files.status(of: path)?.st_size, size >= limit else {
            throw Failure("\(Table.printable(source)) can't be downloaded: check the address and the network")
        }
        throw limit < largest
            ? Failure("\(Card.scratchParent) has too little room for \(name): delete something there")
            : Failure("\(name) has more than \(largest / Self.megabyte) MB, so it is no file of a release")
    }

    private var room: Int {
        var disk = statvfs()
        guard statvfs(folder, &disk) == 0 else { return 0 }
        return max(0, Int(disk.f_bavail) * Int(disk.f_frsize) - Self.reserve)
    }
}
