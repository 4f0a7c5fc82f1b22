import Contracts
import Glibc
import Runtime

/// Reads how the device is: its disk, temperature and power supply.
struct DeviceSensors: Sendable {
    /// Where the kernel's files are, and a folder on the disk with Docker's data. In a container, that is its own root.
    var system = "/sys"
    var disk = "/"
    var memory = "/proc/meminfo"
    /// The device's mounts, and not the container's.
    var mounts = "/host/mountinfo"

    /// The sources of network file systems, by their mount points. Without those that Docker has mounted for volumes.
    var networkFolders: [String: String] {
        let shared = MountTable(file: mounts).entries.filter { $0.isShared && !$0.point.hasSuffix("/_data") }
        return Dictionary(shared.map { ($0.point, $0.source) }, uniquingKeysWith: { $1 })
    }

    func read() -> DeviceCondition {
        let throttled = throttling
        return DeviceCondition(
            memoryUsed: memoryUsed, diskUsed: diskUsed, diskWorn: diskWorn, temperature: temperature,
            isSlowed: throttled.map { $0 & 0b1110 != 0 } ?? false,
            lacksVoltage: throttled.map { $0 & 1 != 0 } ?? hasVoltageAlarm)
    }

    private var memoryUsed: Int32? {
        guard let bytes = try? DurableFile(path: memory).read(limit: 64 << 10) else { return nil }
        var figures: [Substring: Double] = [:]
        for line in String(decoding: bytes, as: UTF8.self).split(separator: "\n") {
            let words = line.split(separator: " ")
            if words.count > 1 { figures[words[0]] = Double(words[1]) }
        }
        guard let total = figures["MemTotal:"], let free = figures["MemAvailable:"], total > 0, free <= total else {
            return nil
        }
        return Int32((total - free) / total * 1_000_000)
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

    /// A Raspberry Pi's bits: 0 too little voltage now, 1 to 3 a lower clock because of voltage or heat.
    private var throttling: Int? {
        text("devices/platform/soc/soc:firmware/get_throttled").flatMap { Int($0, radix: 16) }
    }

    private var hasVoltageAlarm: Bool {
        names(in: "class/hwmon").contains {
            text("class/hwmon/\($0)/name") == "rpi_volt" && text("class/hwmon/\($0)/in0_lcrit_alarm") == "1"
        }
    }

    private func text(_ path: String) -> String? {
        guard let bytes = try? DurableFile(path: "\(system)/\(path)").read(limit: 256) else { return nil }
        return String(decoding: bytes, as: UTF8.self).split(whereSeparator: \.isNewline).first.map(String.init)
    }

    private func names(in folder: String) -> [String] {
        guard let handle = opendir("\(system)/\(folder)") else { return [] }
        defer { closedir(handle) }
        var names: [String] = []
        while let entry = readdir(handle) {
            names.append(
                withUnsafePointer(to: &entry.pointee.d_name) {
                    $0.withMemoryRebound(to: CChar.self, capacity: 256) { String(cString: $0) }
                })
        }
        return names
    }
}
