import CSystemCalls
import Glibc
import OCICore
import Synchronization

/// The memory of which a checkpoint has a map: that of a process, or some that processes share.
struct AppMemory {
    /// Bytes that are read at once. They stay in the processor's cache.
    static let piece = 256 << 10

    private let process: Int32?
    let file: Descriptor

    /// - Parameters:
    ///   - name: of the file `pagemap-….img`.
    ///   - processes: by their numbers in the container.
    init(ofMap name: String, _ processes: [Int32: Int32]) throws {
        process = Self.process(ofMap: name).flatMap { processes[$0] }
        let inode = name.after("pagemap-shmem-")?.before(".img")
        let shared = (inode == nil ? [] : processes.values.sorted()).lazy.compactMap { process in
            let area = (try? files.areas(of: process))?.first { area in
                area.inode == inode && area.rights.hasSuffix("s")
                    && ["/dev/zero (", "/SYSV", "/memfd:"].contains { area.path.hasPrefix($0) }
            }
            return area.map { "/proc/\(process)/map_files/\($0.linkName)" }
        }
        guard let path = process.map({ "/proc/\($0)/mem" }) ?? shared.first else {
            throw RuntimeError("the memory of \(name) is not found")
        }
        file = try Descriptor(path: path)
    }

    /// Its number in the container.
    static func process(ofMap name: String) -> Int32? { name.after("pagemap-")?.before(".img").flatMap { Int32($0) } }

    func bytes(of piece: PageMap.Stretch) -> [UInt8]? { file.read(limit: piece.size, at: piece.address) }

    /// - Returns: whether all of it could be read.
    func read(_ piece: PageMap.Stretch, into buffer: UnsafeMutableRawPointer) -> Bool {
        let count = pread(file.number, buffer, piece.size, piece.address)
        // A shared file may end within its last page.
        guard process == nil, count >= 0, piece.size - count < getpagesize() else { return count == piece.size }
        memset(buffer + count, 0, piece.size - count)
        return true
    }

    /// Only for comparisons: it goes by the process's ID, which may be another's once that has ended.
    func readQuickly(_ piece: PageMap.Stretch, into buffer: UnsafeMutableRawPointer) -> Bool {
        // The second way can also read what the process itself may not.
        process.map { Self.copy(SYS_process_vm_readv, piece, of: $0, buffer) } == true || read(piece, into: buffer)
    }

    /// - Parameter call: process_vm_readv or process_vm_writev.
    static func copy(_ call: Int32, _ piece: PageMap.Stretch, of process: Int32, _ own: UnsafeRawPointer) -> Bool {
        withUnsafeBytes(of: (own, piece.size, piece.address, piece.size)) { places in
            let start = Int(bitPattern: places.baseAddress)
            return linux_call(Int(call), Int(process), start, 1, start + 16, 1, 0) == piece.size
        }
    }
}

extension PageMap {
    /// Those of a checkpoint, by the names of their files.
    static func all(in folder: String) throws -> [String: PageMap] {
        try files.names(in: folder).filter { $0.hasPrefix("pagemap-") }.reduce(into: [:]) { all, name in
            all[name] = PageMap(try CheckpointImage(file: "\(folder)/\(name)"), pageSize: Int(getpagesize()))
            guard all[name] != nil else { throw RuntimeError("\(name) is of an unknown kind") }
        }
    }
}

/// A file of pages in this process's memory.
final class MappedPages {
    let start: UnsafeRawPointer
    private let size: Int

    /// - Parameter isLoaded: whether all its pages are mapped now, and not when they are read.
    init(_ path: String, size: Int, isLoaded: Bool) throws {
        let (file, populate) = (try Descriptor(path: path, O_RDONLY | O_NOFOLLOW), Int32(0x8000))
        guard files.status(of: file.path)?.size == size,
            let address = mmap(nil, size, PROT_READ, MAP_SHARED | (isLoaded ? populate : 0), file.number, 0),
            address != MAP_FAILED
        else { throw RuntimeError("\(path) is not as its map says") }
        withExtendedLifetime(file) {}
        (start, self.size) = (UnsafeRawPointer(address), size)
    }

    deinit { munmap(UnsafeMutableRawPointer(mutating: start), size) }
}

/// Runs a function for each piece, on all processors. All threads have ended when it returns.
///
/// - Parameter work: also gets ``AppMemory/piece`` bytes that only its thread uses.
func onAllProcessors(_ pieces: [PageMap.Stretch], _ work: (PageMap.Stretch, UnsafeMutableRawPointer) -> Void) {
    final class Job {
        let next = Atomic(0)
        var run: (() -> Void)?
    }
    let job = Job()
    withoutActuallyEscaping(work) { work in
        job.run = {
            let buffer = UnsafeMutableRawPointer.allocate(byteCount: AppMemory.piece, alignment: 4_096)
            defer { buffer.deallocate() }
            // Some at once, so that two threads seldom wait for the same table of pages.
            while case let first = job.next.add(16, ordering: .relaxed).oldValue, first < pieces.count {
                for piece in pieces[first...].prefix(16) { work(piece, buffer) }
            }
        }
        let start: @convention(c) (UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? = { job in
            job.map { Unmanaged<Job>.fromOpaque($0).takeUnretainedValue() }?.run?()
            return nil
        }
        let threads = (1..<max(1, min(8, sysconf(Int32(_SC_NPROCESSORS_ONLN))))).compactMap { _ -> pthread_t? in
            var thread = pthread_t()
            return pthread_create(&thread, nil, start, Unmanaged.passUnretained(job).toOpaque()) == 0 ? thread : nil
        }
        job.run?()
        for thread in threads { pthread_join(thread, nil) }
        job.run = nil
    }
}
