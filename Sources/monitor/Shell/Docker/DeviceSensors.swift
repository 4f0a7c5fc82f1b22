import Contracts
import Glibc
import Identity
import MonitorCore
import Runtime

/// Reads how the device is: its disk, temperature and power supply.
struct DeviceSensors: Sendable {
    static let groups = ControlGroups(root: "/host/cgroup")

    /// A Raspberry Pi's firmware lowers the clock from 80 °C on, and while the voltage is too low. It tells that only
    /// through `/dev/vcio`, which gives control of the whole device.
    private static let throttlingTemperature: Int32 = 80_000

    /// Microseconds. The first measurement gives an idle CPU time to raise its clock. A device is busy while it boots,
    /// so short ones follow, and the best counts.
    private static let speedTimes = (first: 200_000, later: 4_000)
    private static let firstSpeed = cpuSpeed(within: speedTimes.first)

    /// The best of several runs, by CPU time.
    private static func cpuSpeed(within duration: Int) -> UInt16 {
        func cpuMicroseconds() -> Int {
            var time = timespec()
            clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
            return time.tv_sec * 1_000_000 + time.tv_nsec / 1_000
        }
        let block = [UInt8](repeating: 0, count: 256 << 10)
        let end = cpuMicroseconds() + duration
        var best = Int.max
        while case let start = cpuMicroseconds(), start < end {
            _ = Digest(sha256Of: block)
            best = min(best, cpuMicroseconds() - start)
        }
        return UInt16(clamping: block.count / max(1, best))
    }

    /// Where the kernel's files are, and a folder on the disk with Docker's data. In a container, that is its own root.
    var system = "/sys"
    var disk = "/"
    var memory = DeviceMemory.file
    /// The device's mounts, and not the container's.
    var mounts = "/host/mountinfo"
    /// The folder with the device's `/dev`.
    var host = "/host"

    /// The sources of network file systems, by their mount points. Without those that Docker has mounted for volumes.
    var networkFolders: [String: String] {
        let shared = MountTable(file: mounts).entries.filter { $0.isShared && !$0.point.hasSuffix("/_data") }
        return Dictionary(shared.map { ($0.point, $0.source) }, uniquingKeysWith: { $1 })
    }

    /// The types of the file systems with Docker's volumes and with the folders of POISE_DATA.
    func fileSystems(dockerFolder: String?, dataFolders: [String]) -> DataFileSystems {
        let table = MountTable(file: mounts)
        let below = table.entries.map(\.point).filter { point in dataFolders.contains { DataName.isBelow(point, $0) } }
        var types: [String: String] = [:]
        for path in dataFolders + below {
            if let entry = table.entry(of: path), !entry.isShared { types[path] = entry.type }
        }
        types[DataFileSystems.volumes] = dockerFolder.flatMap { table.entry(of: "\($0)/volumes")?.type }
        return DataFileSystems(types)
    }

    func read() -> DeviceCondition {
        let (temperature, alarm) = (temperature, voltageAlarm)
        return DeviceCondition(
            memoryUsed: memoryUsed, diskUsed: diskUsed, diskWorn: diskWorn, temperature: temperature,
            isSlowed: alarm.map { $0 || temperature ?? 0 >= Self.throttlingTemperature } ?? false,
            lacksVoltage: alarm ?? false)
    }

    var hostFigures: HostFigures {
        var status = statvfs()
        let bytes = statvfs(disk, &status) == 0 ? status.f_blocks * status.f_frsize : nil
        let speed = max(Self.firstSpeed, Self.cpuSpeed(within: Self.speedTimes.later))
        return HostFigures(cpuSpeed: speed, diskMegabytes: bytes.map { UInt32(clamping: $0 / 1_000_000) })
    }

    private var memoryUsed: Int32? {
        DeviceMemory(file: memory).map { Int32(($0.total - $0.available) * 1_000_000 / $0.total) }
    }

    private var diskUsed: Int32? {
        var status = statvfs()
        guard statvfs(disk, &status) == 0, status.f_blocks > 0 else { return nil }
        // As df shows it: blocks that only root can use count as neither used nor free.
        let used = status.f_blocks - status.f_bfree
        guard used + status.f_bavail > 0 else { return nil }
        return Int32(Double(used) / Double(used + status.f_bavail) * 1_000_000)
    }

    /// eMMC memory says which tenth of its life it has reached. SD cards don't.
    private var diskWorn: Int32? {
        let tenths = names(in: "block").filter { $0.hasPrefix("mmcblk") }.flatMap { name in
            (text("block/\(name)/device/life_time") ?? "").split(separator: " ").compactMap {
                Int32($0.dropFirst(2), radix: 16)
            }
        }
        return tenths.max().flatMap { $0 > 0 ? min($0, 11) * 100_000 : nil }
    }

    /// The hottest of the processor's sensors.
    private var temperature: Int32? {
        let zones = names(in: "class/thermal").filter { $0.hasPrefix("thermal_zone") }
        return zones.compactMap { text("class/thermal/\($0)/temp").flatMap { Int32($0) } }
            .filter { (-50_000...200_000).contains($0) }.max()
    }

    /// Whether a Raspberry Pi has too little voltage; nil on other devices.
    private var voltageAlarm: Bool? {
        let sensor = names(in: "class/hwmon").first { text("class/hwmon/\($0)/name") == "rpi_volt" }
        return sensor.map { text("class/hwmon/\($0)/in0_lcrit_alarm") == "1" }
    }

    private func text(_ path: String) -> String? {
        guard let bytes = try? DurableFile(path: "\(system)/\(path)").read(limit: 256) else { return nil }
        return String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline).first.map(String.init)
    }

    private func names(in folder: String) -> [String] { entries(of: "\(system)/\(folder)") }

    private func entries(of folder: String) -> [String] {
        guard let handle = opendir(folder) else { return [] }
        defer { closedir(handle) }
        var names: [String] = []
        while let entry = readdir(handle) {
            names.append(
                withUnsafePointer(to: &entry.pointee.d_name) {
                    $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
                })
        }
        return names.filter { $0 != "." && $0 != ".." }
    }
}

// MARK: - Hardware and networks

extension DeviceSensors {
    private static let linkLimit = 8
    /// `ARPHRD_ETHER`
    private static let ethernet = "1"

    /// - Parameter allowed: the paths of POISE_PATHS.
    /// - Returns: nil if monitor doesn't see the device's `/dev`.
    func attachments(allowed: [String]) -> AttachmentReading? {
        guard access("\(host)/dev", F_OK) == 0 else { return nil }
        let listed = Attachments.listedFolders.flatMap { folder in entries(of: host + folder).map { "\(folder)/\($0)" }
        }
        var hardware: [String: AttachmentReading.Node] = [:]
        for path in listed + allowed.filter(DeviceMapping.isValid(source:)) { hardware[path] = node(at: path) }
        let addresses = InterfaceAddress.all
        let wired = addresses.filter { $0.isOnLink && !$0.isOfContainers && !isWireless($0.interface) }
        let bare = names(in: "class/net").filter { name in !addresses.contains { $0.interface == name } && isCable(name)
        }
        return AttachmentReading(
            hardware: hardware, networks: Set(wired.compactMap { IPv4Network(around: $0.address, prefix: $0.prefix) }),
            bareInterfaces: Set(bare))
    }

    /// It follows links by itself, because an absolute one would lead into the container's own `/dev`.
    private func node(at start: String) -> AttachmentReading.Node? {
        var path = start
        for _ in 0..<Self.linkLimit {
            var status = stat()
            // What monitor can't examine may well be there.
            let unknown = AttachmentReading.Node(path: start, inode: 0)
            guard DeviceMapping.isValid(source: path) else { return unknown }
            guard lstat(host + path, &status) == 0 else { return errno == EACCES ? unknown : nil }
            guard status.st_mode & S_IFMT == S_IFLNK else { return .init(path: path, inode: UInt64(status.st_ino)) }
            var bytes = [UInt8](repeating: 0, count: Int(PATH_MAX))
            let count = readlink(host + path, &bytes, bytes.count)
            let target = String(decoding: bytes.prefix(max(0, count)), as: UTF8.self)
            var parts = target.hasPrefix("/") ? [] : Array(path.split(separator: "/").dropLast())
            for part in target.split(separator: "/") where part != "." {
                if part == ".." { _ = parts.popLast() } else { parts.append(part) }
            }
            path = "/" + parts.joined(separator: "/")
        }
        return nil
    }

    private func isWireless(_ name: String) -> Bool { access("\(system)/class/net/\(name)/wireless", F_OK) == 0 }

    /// Not the link of a container, Poise's own tunnel, or a port of a bridge.
    private func isCable(_ name: String) -> Bool {
        let folder = "class/net/\(name)"
        guard !InterfaceAddress.isOfContainers(name), access("\(system)/\(folder)/master", F_OK) != 0 else {
            return false
        }
        return text("\(folder)/type") == Self.ethernet && text("\(folder)/carrier") == "1" && !isWireless(name)
    }
}
