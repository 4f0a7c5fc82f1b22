import CLinux
import Glibc

/// Decides which pages of a service's program and libraries stay in memory (docs/internals/quiet.md).
///
/// gossip's code is locked: if the kernel evicted it, gossip would have to wait for the disk to answer a ping. gossip
/// has no capabilities, and may lock only a few megabytes. That is enough for its program. All services share their
/// libraries, so migrator locks those. If a limit forbids it, the services work without.
public enum ResidentCode {
    private static let onFault: UInt32 = 1
    /// The libraries of which gossip needs other parts than migrator does, by the beginnings of their names.
    private static let gossipsLibraries = [
        "Shared.", "swiftCore.", "swift_Concurrency.", "swift_StringProcessing.", "swiftDispatch.", "swiftGlibc.",
        "swiftSynchronization.", "dispatch.", "c.", "ssl.", "crypto.", "sodium.",
    ]

    /// Locks all of this process's executable file: some of its code runs only when the device is in trouble.
    public static func lockProgram() {
        LoadedFile.forEach { file in
            guard file.isProgram else { return }
            for segment in file.segments { _ = lock_memory(segment.start, UInt(segment.size), 0) }
        }
    }

    /// Locks the code of the libraries that gossip runs on, and each page of the others once this process has used it.
    public static func lockLibraries() {
        LoadedFile.forEach { file in
            guard !file.isProgram else { return }
            guard !gossipsLibraries.contains(where: { file.path.contains("/lib\($0)") }) else {
                return lockCode(of: file.path)
            }
            for segment in file.segments {
                // What only the loader has read would stay locked for good. A writable segment has private changes.
                if !segment.isWritable { madvise(segment.start, segment.size, MADV_DONTNEED) }
                _ = lock_memory(segment.start, UInt(segment.size), onFault)
            }
        }
    }

    /// With mappings of its own: to lock the loader's would lock private copies of the pages with data.
    private static func lockCode(of path: String) {
        let file = open(path, O_RDONLY | O_CLOEXEC)
        guard file >= 0 else { return }
        defer { close(file) }
        for section in sectionsInUse(of: file) {
            let offset = section.lowerBound - section.lowerBound % LoadedFile.pageSize
            let size = section.upperBound - offset
            let start = mmap(nil, size, PROT_READ, MAP_SHARED, file, offset)
            if start != MAP_FAILED { _ = lock_memory(start, UInt(size), 0) }
        }
    }

    /// Where an ELF file has what a running process reads: its code and constants. Left out are the tables that only
    /// the loader or a backtrace needs, and the data of which each process has a relocated copy.
    static func sectionsInUse(of file: Int32) -> [Range<Int>] {
        func read<T: BitwiseCopyable>(_ count: some BinaryInteger, of _: T.Type, at offset: UInt64) -> [T] {
            let stride = MemoryLayout<T>.stride
            return [T](unsafeUninitializedCapacity: Int(count)) { buffer, found in
                found = max(0, pread(file, buffer.baseAddress, Int(count) * stride, Int(offset))) / stride
            }
        }
        guard let header = read(1, of: Elf64_Ehdr.self, at: 0).first else { return [] }
        let sections = read(header.e_shnum, of: Elf64_Shdr.self, at: header.e_shoff)
        guard let table = sections.dropFirst(Int(header.e_shstrndx)).first else { return [] }
        let names = read(table.sh_size, of: UInt8.self, at: table.sh_offset)
        return sections.compactMap { section in
            let name = String(decoding: names.dropFirst(Int(section.sh_name)).prefix { $0 != 0 }, as: UTF8.self)
            let isLoaded = section.sh_type == SHT_PROGBITS && section.sh_flags & UInt64(SHF_ALLOC) != 0
            guard isLoaded, !name.hasPrefix(".eh_frame"), name != ".data.rel.ro" else { return nil }
            return Int(section.sh_offset)..<Int(section.sh_offset + section.sh_size)
        }
    }
}

/// The executable file of this process, or one of its libraries.
private struct LoadedFile {
    /// Whole pages of the file.
    struct Segment {
        var start: UnsafeMutableRawPointer?
        var size: Int
        var isWritable: Bool
    }

    static let pageSize = Int(getpagesize())

    let path: String
    let segments: [Segment]

    var isProgram: Bool { path.isEmpty }

    private init(_ object: loaded_object) {
        path = String(cString: object.name)
        let headers = UnsafeBufferPointer(start: object.headers, count: Int(object.count))
        segments = headers.filter { $0.p_type == PT_LOAD }.map { header in
            let address = Int(object.base) + Int(header.p_vaddr)
            let first = address - address % Self.pageSize
            return Segment(
                start: UnsafeMutableRawPointer(bitPattern: first), size: address + Int(header.p_filesz) - first,
                isWritable: header.p_flags & UInt32(PF_W) != 0)
        }
    }

    /// Visits the program and each library. The loader unloads none of them meanwhile.
    static func forEach(_ body: @escaping (LoadedFile) -> Void) {
        var body = body
        withUnsafeMutablePointer(to: &body) { context in
            _ = for_each_loaded_object(
                { object, _, context in
                    guard let object, let context else { return 0 }
                    context.assumingMemoryBound(to: ((LoadedFile) -> Void).self).pointee(LoadedFile(object.pointee))
                    return 0
                }, context)
        }
    }
}
