import CSystemCalls
import Glibc
import OCICore

/// Reads the ``KernelFacts`` of processes that stand still, and puts back those that CRIU has forgotten.
final class KernelState {
    /// An open file of a process.
    struct OpenFile {
        var process: Int32
        var number: Int32

        var link: String { "/proc/\(process)/fd/\(number)" }
        var details: Fields { get throws { Fields(try files.read("/proc/\(process)/fdinfo/\(number)")) } }

        /// The same file, open in this process.
        func copy() throws -> Descriptor {
            let failure = "an open file of a process can't be examined"
            let handle = try Descriptor(systemCall(SYS_pidfd_open, process, 0), failure)
            defer { withExtendedLifetime(handle) {} }
            return try Descriptor(systemCall(SYS_pidfd_getfd, handle.number, number, 0), failure)
        }

        static func all(of process: Int32) -> [OpenFile] {
            files.numbers(in: "/proc/\(process)/fd").map { OpenFile(process: process, number: $0) }
        }
    }

    var facts = KernelFacts()
    let first: Int32
    /// By their numbers in the container.
    private(set) var processes: [Int32: Int32] = [:]
    /// By their names in the facts.
    private(set) var openFiles: [String: OpenFile] = [:]
    private(set) var namedPipes: [String: OpenFile] = [:]
    private(set) var watched: [Inode] = []
    private(set) var hasUnreadEvents = false
    /// The names of open databases of SQLite, and of the services of supervisors.
    private(set) var databases: [String] = []
    private(set) var services: [(name: String, supervisor: Supervisor)] = []
    /// By the device's numbers of the processes.
    private var traits: [Int32: IdentityMark.Process] = [:]
    var socketFiles: [SocketFile] = []
    /// By the names of their sockets.
    var connections: [String: OutsideConnection] = [:]
    var multicastGroups: [MulticastGroup.Membership]?
    /// The name of the first open file with each pipe and socket.
    private var firstUse: [String: String] = [:]
    /// Finds the name that a deleted file will have after a restore. Restored processes have none.
    private let names: FileNames?

    var isRestored: Bool { names == nil }
    var libraries: [String] { traits.values.flatMap(\.libraries) }
    var identityMark: IdentityMark? { IdentityMark.first(in: Array(traits.values)) }

    func usesPsutil(_ process: Int32) -> Bool {
        traits[process]?.libraries.contains { $0.cut(at: "/_psutil") != nil } == true
    }

    /// - Parameter all: the container's first process, and then the others.
    init(_ all: [Int32], names: FileNames?) throws {
        (first, self.names) = (all[0], names)
        let statuses = Dictionary(try all.map { ($0, Fields(try files.read("/proc/\($0)/status"))) }) { first, _ in
            first
        }
        for (process, status) in statuses { processes[status.innerNumber ?? 0] = process }
        for (number, process) in processes.sorted(by: { $0.key < $1.key }) {
            let (name, status) = ("process \(number)", statuses[process] ?? Fields(""))
            if let supervisor = Supervisor.all.first(where: { $0.child == status["Name"] }),
                let parent = status["PPid"].flatMap({ Int32($0) }).flatMap({ statuses[$0] }),
                parent["Name"] == supervisor.scanner
            {
                services.append(("process \(parent.innerNumber ?? 0), service \(number)", supervisor))
            }
            if let parent = status["PPid"].flatMap({ Int32($0) }) {
                traits[parent, default: .init()].hasChildren = true
            }
            try describe(process, name, status)
            for file in OpenFile.all(of: process) { try describe(file, "\(name), file \(file.number)") }
        }
        try describeNamedPipes()
        try describeContainer()
    }

    func add(_ list: ProcessFacts.List, to name: String) {
        for (detail, value) in list { facts["\(name), \(detail)"] = value }
    }

    /// CRIU gives deleted files other names.
    func path(of link: String, known: String? = nil) throws -> String {
        guard let path = known ?? files.target(of: link) else { throw RuntimeError(failed: link) }
        guard let old = path.before(" (deleted)") else { return path }
        return try names?.otherName(of: link, old: old) ?? "a deleted file"
    }

    private func describe(_ process: Int32, _ name: String, _ status: Fields) throws {
        let folder = "/proc/\(process)"
        add(ProcessFacts.of(status: status, timers: (try? files.read("\(folder)/timers")) ?? ""), to: name)
        add(try ["cwd", "exe"].map { ($0, try path(of: "\(folder)/\($0)")) }, to: name)
        let areas = try files.areas(of: process)
        traits[process, default: .init()].program = facts["\(name), exe"] ?? ""
        traits[process]?.libraries = areas.filter { $0.rights == "r-xp" }.map(\.path)
        let mappings = try ProcessFacts.of(areas) { area in
            guard area.path.utf8.last == 41 else { return area.path }
            return try path(of: "\(folder)/map_files/\(area.linkName)", known: area.path)
        }
        add(mappings, to: name)
    }

    private func describe(_ file: OpenFile, _ name: String) throws {
        let (path, details) = (try path(of: file.link), try file.details)
        openFiles[name] = file
        add(ProcessFacts.of(file: path, details), to: name)
        if let kind = ["socket", "pipe"].first(where: { path.hasPrefix("\($0):") }) {
            facts[name] = firstUse[path].map { "the \(kind) of \($0)" } ?? "a \(kind)"
            guard firstUse[path] == nil else { return }
            firstUse[path] = name
            if kind == "socket" { try describe(AppSocket(file: try file.copy()), name) }
            return
        }
        facts[name] = path
        if details["lock"] != nil { traits[file.process]?.lockedFiles.append(path) }
        if details["pos"] != "0" { try describeFolder(file, name) }
        if path.hasPrefix("anon_inode:") {
            add(ProcessFacts.ofEvents(details), to: name)
            watched += ProcessFacts.watched(details)
            if path == "anon_inode:inotify", Descriptor.wait(for: [try file.copy()], seconds: 0) != nil {
                hasUnreadEvents = true
            }
        } else if !path.hasPrefix("/proc/"), !path.hasPrefix("/sys/"), let status = files.status(of: file.link) {
            if status.isPipe { namedPipes[name] = file }
            guard status.isRegular else { return }
            facts["\(name), position"] = details["pos"]
            // To read a file is an event for those who watch it. SQLite's files consist of whole pages.
            guard !isRestored, status.size > 0, status.size.isMultiple(of: 512) else { return }
            if ProcessFacts.isDatabase(start: try file.copy().read(limit: 16, at: 0) ?? [], details) {
                databases.append(name)
            }
        }
    }

    private func describeFolder(_ file: OpenFile, _ name: String) throws {
        // A restored process may be in the middle, too, but not at the same place.
        guard let position = try file.folderPosition, position == .end || !isRestored else { return }
        facts["\(name), \(FolderPosition.detail)"] = position.rawValue
    }

    /// Mounts, and the objects with which processes talk to each other.
    private func describeContainer() throws {
        // Each device has its own below these two.
        for mount in try files.mounts(of: first) where !mount.path.hasPrefix("/proc/") && !mount.path.hasPrefix("/sys/")
        {
            facts["mount \(mount.escapedPath)"] = mount.isReadOnly ? "read-only" : "writable"
        }
        for queue in files.names(in: "/proc/\(first)/root/dev/mqueue") { facts["message queue \(queue)"] = "there" }
        // These lists show the namespace of the program that opens them.
        try visiting("/proc/\(first)/ns/ipc", kind: "ipc") {
            for (list, kind) in [("shm", "shared memory"), ("sem", "semaphores"), ("msg", "message queue")] {
                for words in ((try? files.read("/proc/sysvipc/\(list)")) ?? "").lines.dropFirst().map(\.words)
                where words.count > 3 {
                    facts["System V \(kind) \(words[1])"] = "key \(words[0]), mode \(words[2]), size \(words[3])"
                }
            }
        }
    }

    /// Tries to make a fact true again, and reads it anew. See ``Repair/needsProcess(_:)``.
    func putBack(_ fact: String, _ value: String) throws {
        guard let (name, detail) = Repair.subject(of: fact), let repair = Repair(detail: detail, value: value) else {
            return
        }
        if case .identity(let old, let addresses) = repair {
            if try replaceIdentity(of: name, old, at: addresses) { facts[fact] = value }
            return
        }
        if case .psutilTimes(let times) = repair {
            if try replace(times, of: name) { facts[fact] = value }
            return
        }
        guard let file = openFiles[name] else { return }
        switch repair {
        case .flags(let flags):
            let copy = try file.copy()
            _ = withExtendedLifetime(copy) {
                fcntl(copy.number, F_SETFL, fcntl(copy.number, F_GETFL) & ~Repair.changeableFlags | flags)
            }
        case .endOfFolder:
            try file.skipToEndOfFolder()
            // An empty folder of some file systems ends where it begins.
            facts[fact] = value
        case .awaitWriter:
            try reopenNamedPipe(file)
            if try !file.isHungUp { facts[fact] = value }
        case .lock(let lock): try TracedProcess(id: file.process).call(SYS_fcntl, Int(file.number), Int(F_SETLK), lock)
        default: return try putBack(repair, in: AppSocket(file: try file.copy()), name)
        }
        add(ProcessFacts.of(file: facts[name] ?? "", try file.details), to: name)
    }
}
