import CSystemCalls
import Glibc
import OCICore

/// The control group that can stop a process, in version 1 or 2.
struct ControlGroup {
    let folder: String
    private let isOld: Bool

    init(of process: some CustomStringConvertible) throws {
        let lines = try files.read("/proc/\(process)/cgroup").lines
        if let path = lines.lazy.compactMap({ $0.cut(at: ":freezer:")?.after }).first {
            (folder, isOld) = ("/sys/fs/cgroup/freezer\(path)", true)
        } else if let path = lines.lazy.compactMap({ $0.after("0::") }).first {
            (folder, isOld) = ("/sys/fs/cgroup\(path)", false)
        } else {
            throw RuntimeError("the device has no cgroup that stops processes")
        }
    }

    private func numbers(in file: String) throws -> [Int32] {
        try files.read("\(folder)/\(file)").lines.compactMap { Int32($0) }
    }

    var members: [Int32] { get throws { try numbers(in: "cgroup.procs") } }

    var isFrozen: Bool {
        get throws {
            try files.read(folder + (isOld ? "/freezer.state" : "/cgroup.events")).lines.contains(
                isOld ? "FROZEN" : "frozen 1")
        }
    }

    private func set(isFrozen: Bool) throws {
        try files.write(
            isOld ? (isFrozen ? "FROZEN" : "THAWED") : (isFrozen ? "1" : "0"),
            to: folder + (isOld ? "/freezer.state" : "/cgroup.freeze"))
    }

    /// In version 1 a process can miss the request, so it is repeated.
    func freeze() throws {
        try waitUntil("freezing") {
            try set(isFrozen: true)
            return try isFrozen
        }
    }

    func thaw() throws { try set(isFrozen: false) }

    func add(_ process: Int32) throws { try files.write("\(process)", to: "\(folder)/cgroup.procs") }

    /// Thaws the frozen group, and runs a function that may let its processes make system calls. Until that has ended, no thread runs an
    /// instruction of its own. Then the kernel lets go of all, because their tracer is gone.
    func whileTraced(_ work: () throws -> Void) throws {
        try Child.isolated("the program that traces the processes") {
            for thread in try numbers(in: isOld ? "tasks" : "cgroup.threads") { try TracedProcess.seize(thread) }
            try thaw()
            try work()
        }
    }
}

/// Lowers the CPU quota of an app that changes its memory faster than it is sent: see ``RequestFile/slowdown``.
struct Slowdown {
    /// Seconds. Then it ends by itself, in case migrator is gone.
    private static let longest = 300
    /// Microseconds of CPU time for each percent, with Docker's period.
    private static let quotaPerPercent = 1_000

    private let call: RuncCall
    /// Its first word is the quota, in version 1 and 2 of cgroups.
    private let file: String

    init?(_ call: RuncCall, of process: Int32) {
        let lines = ((try? files.read("/proc/\(process)/cgroup")) ?? "").lines.map { $0.parts(":", limit: 2) }
        let old = lines.first { $0.count == 3 && $0[1].parts(",").contains("cpu") }
        let paths = [
            old.map { "/sys/fs/cgroup/cpu\($0[2])/cpu.cfs_quota_us" },
            lines.last?.last.map { "/sys/fs/cgroup\($0)/cpu.max" },
        ]
        guard let file = paths.compactMap(\.self).first(where: files.exists) else { return nil }
        self.call = call
        self.file = file
    }

    /// A process of its own ends it, so that no crash leaves the app slow.
    func begin() throws {
        guard let percent = call.lines(of: .slowdown).first.flatMap({ Int($0) }),
            let own = try files.read(file).words.first
        else { return }
        let quota = percent * Self.quotaPerPercent
        if let limit = Int(own), (1...quota).contains(limit) { return }
        try files.write(own, to: call.path(.cpuQuota))
        let deadline = now + Self.longest * 1_000_000
        _ = try Child(running: {
            // Docker waits for the end of the runtime's output, and migrator for its lock.
            let closeRange: Int32 = 436
            systemCall(closeRange, 0, Int32.max, 0)
            repeat { usleep(100_000) } while call.has(.slowdown) && now < deadline
            end()
            return 0
        })
        try files.write("\(quota)", to: file)
    }

    func end() {
        guard let own = call.lines(of: .cpuQuota).first else { return }
        try? files.write(own, to: file)
        call.remove(.cpuQuota)
    }
}

/// Freezes a container between two health checks. Docker kills a check that runs at a pause, and the app inherits its children.
///
/// migrator has waited for long checks. This is for one that has begun since then: while Docker waits for the pause, it begins no other.
struct GapBetweenChecks {
    /// Seconds. An older command is taken for that of a person, such as a shell.
    private static let oldestCheck = 10
    /// Seconds. The other apps of a group wait twice as long for this one.
    private static let longestWait = 5

    private let call: RuncCall
    private let group: ControlGroup
    private let first: Int32
    private let since: Int
    private let end = now + Self.longestWait * 1_000_000

    /// - Returns: nil if the container has no check, must not wait, or is frozen already.
    init?(_ call: RuncCall) throws {
        guard call.has(.awaitsCheck) else { return nil }
        self.call = call
        first = try call.state.firstProcess
        group = try ControlGroup(of: first)
        guard try !group.isFrozen else { return nil }
        var uptime = timespec()
        clock_gettime(CLOCK_BOOTTIME, &uptime)
        since = (uptime.tv_sec - Self.oldestCheck) * 100
    }

    private var hasCheck: Bool { files.hasCommand(besides: first, among: (try? group.members) ?? [], since: since) }
    private var mustWait: Bool { now < end && hasCheck }

    func wait() { while mustWait { usleep(5_000) } }

    /// A check that was on its way into the container may arrive at the last moment. After an error the container runs.
    func freeze() throws {
        repeat {
            try group.thaw()
            wait()
            do { try group.freeze() } catch {
                try group.thaw()
                throw error
            }
        } while mustWait
        if now >= end, hasCheck { try? call.mark(.unfinishedCheck) }
    }
}

/// Docker hides files of the kernel by mounts on them. Some are on certain devices only, and CRIU can't restore a mount where nothing is. So a
/// checkpoint is made without these mounts, and each device hides what its own Docker would hide.
struct HiddenPaths {
    let process: Int32
    let paths: [String]

    /// As runc does it. Those that don't exist, or are hidden already, stay as they are.
    func hide() throws {
        let mounted = Set(try files.mounts(of: process).map(\.path))
        let open = paths.filter { !mounted.contains($0) && files.exists("/proc/\(process)/root\($0)") }
        guard !open.isEmpty else { return }
        try inContainer {
            for path in open {
                let isFolder = files.status(of: path)?.isFolder == true
                try checked(
                    isFolder
                        ? systemCall(SYS_mount, "tmpfs", path, "tmpfs", Linux.readOnly, "")
                        : systemCall(SYS_mount, "/dev/null", path, "", Linux.bind, ""),
                    "\(path) can't be hidden")
            }
        }
    }

    /// Makes the mounts of a frozen container ready for a checkpoint.
    func show() throws {
        let mounted = Set(try files.mounts(of: process).map(\.path))
        try inContainer {
            // What the app uses at this moment stays hidden.
            for path in paths where mounted.contains(path) { systemCall(SYS_umount2, path, 0) }
            // Docker lets volumes follow the mounts of its own folder. CRIU can't restore that for more than one.
            try checked(
                systemCall(SYS_mount, "none", "/", "", Linux.privateMount | Linux.recursive, ""),
                "the container's mounts can't be changed")
        }
    }

    private func inContainer(_ work: () throws -> Void) throws {
        let mounts = try Descriptor(path: "/proc/\(process)/ns/mnt")
        try Child.isolated("the change of the container's mounts") {
            try checked(systemCall(SYS_setns, mounts.number, Linux.newMounts), "the container's files can't be entered")
            try work()
        }
    }
}
