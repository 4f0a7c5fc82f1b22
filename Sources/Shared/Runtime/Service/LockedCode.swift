import CLinux
import Glibc

/// Keeps gossip's code in memory. If the kernel evicted it, gossip would have to wait for the disk to answer a ping.
///
/// gossip has no capabilities, and may lock only a few megabytes. That is enough for its program. All services share
/// their libraries, so migrator locks those. If a limit forbids it, the services work without.
public enum LockedCode {
    private static let onFault: UInt32 = 1

    /// Locks all of this process's executable file: some of its code runs only when the device is in trouble.
    public static func lockProgram() {
        let files = mappedFiles
        for file in files where file.path == files.first?.path { _ = lock_memory(file.start, file.size, 0) }
    }

    /// Locks Poise's own library, and each page of the others once this process has used it.
    public static func lockLibraries() {
        let files = mappedFiles
        for file in files where file.path != files.first?.path {
            _ = lock_memory(file.start, file.size, file.path.hasSuffix("/libShared.so") ? 0 : onFault)
        }
    }

    /// In ascending order of address, so the executable comes first.
    private static var mappedFiles: [(path: Substring, start: UnsafeRawPointer?, size: UInt)] {
        let maps = String(decoding: (try? DurableFile(path: "/proc/self/maps").read()) ?? [], as: UTF8.self)
        return maps.split(separator: "\n").compactMap { line in
            let range = line.prefix { $0 != " " }.split(separator: "-").compactMap { UInt($0, radix: 16) }
            guard range.count == 2, let slash = line.firstIndex(of: "/") else { return nil }
            return (line[slash...], UnsafeRawPointer(bitPattern: range[0]), range[1] - range[0])
        }
    }
}
