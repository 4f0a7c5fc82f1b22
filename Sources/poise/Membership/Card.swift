import ArgumentParser
import Glibc
import Runtime

/// The boot partition of a new device's card, in this computer.
struct Card {
    /// Between the cluster's device and the card, the files lie in a folder here. /tmp may be in memory.
    static let scratchParent = "/var/tmp"

    private let path: String
    private let ownInstaller: String?
    let limits: CardLimits

    /// - Throws: if the card can't be used. Nothing is changed then.
    init(_ request: CardRequest) throws {
        let path = Files.resolved(request.folder)
        var disk = statvfs()
        guard Files.isFolder(path), statvfs(path, &disk) == 0 else {
            throw Failure(
                "there is no folder \(request.folder) on this computer: put the card in, and name the folder of "
                    + "its partition bootfs")
        }
        func text(_ name: String) -> String { Files.text(of: "\(path)/\(name)") ?? "" }
        let partition = BootPartition(
            path: path, names: Files.names(in: path), userData: text("user-data"), vendorData: text(CardLayout.hook),
            kernelOptions: text("cmdline.txt"))
        try partition.check()
        guard access(path, W_OK) == 0 else {
            throw Failure("\(path) can't be written: check the card's lock switch, and mount it for your user")
        }
        let reused = Files.status(of: "\(path)/\(CardLayout.installer)")?.st_size ?? 0
        var limits = CardLimits(freeBytes: Int(disk.f_bavail) * Int(disk.f_frsize) + Int(reused), cpu: partition.cpu)
        if let file = request.installer {
            let installer = try InstallerFile(path: file)
            try limits.check(installer)
            limits.ownVersion = installer.version
        }
        (self.path, self.limits, ownInstaller) = (path, limits, request.installer.map(Files.resolved))
    }

    /// Replaces what an earlier invitation has left.
    ///
    /// - Parameter source: a folder with the files of ``CardLayout``.
    func write(from source: String) throws {
        let (folder, status) = ("\(path)/\(CardLayout.folder)", "\(path)/\(CardLayout.status)")
        let former = SettingsFile(path: "\(path)/\(CardLayout.invitation)")["POISE_NAME"]
        let new = SettingsFile(path: "\(source)/\(CardLayout.invitation)")
        Files.remove(status, "\(path)/\(CardLayout.invitation)", folder)
        do {
            try Files.makeFolder(folder)
            for name in CardLayout.files {
                let chosen = name == CardLayout.installer ? ownInstaller : nil
                try Program("cp", "--", chosen ?? "\(source)/\(name)", "\(path)/\(name)").run()
                try Files.sync("\(path)/\(name)")
            }
            try Files.sync(path, wholeDisk: true)
        } catch {
            Files.remove(status, folder)
            throw Failure("\(path) can't be written, and has no invitation: check the card, and run this again")
        }
        if let former { Terminal.warn("This replaces the card's earlier invitation for \(former).") }
        Terminal.say(
            """
            The card joins the cluster as \(new["POISE_NAME"] ?? ""). Eject it, and start the device with it before \
            \(new["VALID_UNTIL"] ?? "").
            If the device doesn't appear in poise nodes, \(CardLayout.status) on the card says why.
            """)
    }

    /// Lets a device of the cluster make the files, and writes them.
    ///
    /// - Parameter arguments: the command line, with ``limits`` in its handover.
    func write(invitedBy arguments: [String], through connection: Connection) async throws {
        try connection.askForPassword()
        try await Files.withTemporaryFolder(in: Self.scratchParent) { scratch in
            let archive = "\(scratch)/card.tar"
            let file = open(archive, O_WRONLY | O_CREAT | O_CLOEXEC, 0o600)
            guard file >= 0 else { throw FileError("write", archive) }
            defer { close(file) }
            try ExitCode.check(try connection.run(connection.line(arguments), output: .file(file)))
            guard Program("tar", "-xf", archive, "-C", scratch).status() == 0 else {
                throw Failure("the card is unchanged, because its files can't be unpacked in \(Self.scratchParent)")
            }
            try write(from: scratch)
        }
    }
}

extension InstallerFile {
    init(path: String) throws {
        let head = Program("head", "-c", "\(Self.headBytes)", "--", path).answer ?? ""
        guard let file = InstallerFile(head: head, bytes: Int(Files.status(of: path)?.st_size ?? 0)) else {
            throw Failure("\(path) is no installer of Poise: name a file such as poise-VERSION-arm64.run")
        }
        self = file
    }
}
