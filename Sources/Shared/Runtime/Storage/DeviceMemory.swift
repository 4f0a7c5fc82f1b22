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
    }
}
