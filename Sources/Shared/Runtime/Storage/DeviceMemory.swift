import Glibc

/// What the kernel says about the device's memory, in bytes.
public struct DeviceMemory: Hashable, Sendable {
    /// On a device that is itself a container, as under LXC, only the device's own file tells its share of the memory.
    /// A service's /proc/meminfo shows the whole machine there.
    public static let file = access("/host/meminfo", R_OK) == 0 ? "/host/meminfo" : "/proc/meminfo"

    public let total: Int
    /// What programs can still use without swapping.
    public let available: Int
    /// False only if the file says so.
    public let hasSwap: Bool
    public let swapped: Int

    /// - Returns: nil if the file can't be read, or its figures can't be true.
    public init?(file: String = Self.file) {
        guard let bytes = try? DurableFile(path: file).read(limit: 64 << 10) else { return nil }
        let lines = bytes.split(separator: UInt8(ascii: "\n"))
        func figure(_ name: String) -> Int? {
            guard let line = lines.first(where: { $0.starts(with: name.utf8) }) else { return nil }
            let words = String(decoding: line.dropFirst(name.utf8.count), as: UTF8.self).split(separator: " ")
            return words.first.flatMap { UInt32($0) }.map { Int($0) << 10 }
        }
        guard let total = figure("MemTotal:"), let available = figure("MemAvailable:"), total > 0, available <= total
        else { return nil }
        self.total = total
        self.available = available
        hasSwap = figure("SwapTotal:") != 0
        swapped = max(0, (figure("SwapTotal:") ?? 0) - (figure("SwapFree:") ?? 0))
    }
}

/// The figures in the device's cgroups that Docker's statistics lack.
public struct ControlGroups: Sendable {
    /// Folders between the root and the cgroup of a container at most.
    private static let depthLimit = 4

    private let root: String

    /// - Parameter root: where the device's `/sys/fs/cgroup` is mounted.
    public init(root: String) { self.root = root }

    /// Of a container's memory, only in swap or zram; nil if the kernel doesn't count them.
    ///
    /// - Parameter container: its whole ID, which is in the name of its cgroup with each of Docker's cgroup drivers.
    public func swappedBytes(of container: String) -> UInt64? {
        let isVersion2 = access("\(root)/cgroup.controllers", F_OK) == 0
        for depth in 1...Self.depthLimit {
            let parents = (isVersion2 ? root : "\(root)/memory") + String(repeating: "/*", count: depth)
            for name in ["docker-\(container).scope", container] {
                guard let group = Self.firstMatch(of: "\(parents)/\(name)") else { continue }
                func figure(_ name: String, in file: String) -> UInt64? {
                    Self.word(after: name, in: "\(group)/\(file)").flatMap { UInt64($0) }
                }
                guard isVersion2 else { return figure("total_swap ", in: "memory.stat") }
                // A page that was read back keeps its place in swap, and version 2 counts it as memory and as swap.
                let cached = figure("swapcached ", in: "memory.stat") ?? 0
                return figure("", in: "memory.swap.current").map { $0 - min($0, cached) }
            }
        }
        return nil
    }

    /// See `HostFigures.cpuPressure`. Nil with cgroups v1, and unless the kernel has `psi=1`.
    public var cpuPressure: Int32? {
        let percent = Self.word(after: "some avg10=", in: "\(root)/cpu.pressure").flatMap { Double($0) }
        return percent.flatMap { (0...100).contains($0) ? Int32($0 * 10_000) : nil }
    }

    private static func firstMatch(of pattern: String) -> String? {
        var found = glob_t()
        defer { globfree(&found) }
        return glob(pattern, 0, nil, &found) == 0 ? found.gl_pathv[0].map { String(cString: $0) } : nil
    }

    /// In the first line that begins with `name`.
    private static func word(after name: String, in path: String) -> Substring? {
        guard let text = try? DurableFile(path: path).read() else { return nil }
        let line = String(decoding: text, as: UTF8.self).split(separator: "\n").first { $0.hasPrefix(name) }
        return line?.dropFirst(name.count).split(separator: " ").first
    }
}
