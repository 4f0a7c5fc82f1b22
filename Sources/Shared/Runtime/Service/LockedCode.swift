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

    /// Locks the libraries that gossip runs on, and each page of the others once this process has used it.
    public static func lockLibraries() {
        let files = mappedFiles
        for file in files where file.path != files.first?.path { _ = lock_memory(file.start, file.size, onFault) }
        let needed = ["Shared.", "swift", "Foundation", "dispatch.", "c.", "ssl.", "crypto.", "sodium."]
        for path in Set(files.map(\.path)) {
            let name = path.split(separator: "/").last ?? ""
            guard needed.contains(where: { name.hasPrefix("lib\($0)") }) else { continue }
            // A mapping of its own: to lock the loader's would lock private copies of the pages with data.
            let file = open(String(path), O_RDONLY | O_CLOEXEC)
            guard file >= 0 else { continue }
            defer { close(file) }
            let size = max(0, lseek(file, 0, SEEK_END))
            let start = mmap(nil, size, PROT_READ, MAP_SHARED, file, 0)
            if start != MAP_FAILED { _ = lock_memory(start, UInt(size), 0) }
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
