import CSystemCalls
import Glibc
import OCICore
import Synchronization

/// The memory of a checkpoint that is made while the app runs, so that the target has most of it before the pause.
///
/// CRIU writes the pages to /dev/null, and still lists their addresses. The app then goes on, and the runtime reads them. They are from no
/// single moment. That does no harm, because ``ChangedPages`` takes only those that the frozen app still has.
struct RoughPages {
    private let folder: String

    /// CRIU numbers its files of pages from 1: one for each process, and some for shared memory.
    init(into folder: String, processes: Int) {
        self.folder = folder
        for number in 1...processes + 8 { symlink("/dev/null", "\(folder)/pages-\(number).img".forC) }
    }

    /// Call it when CRIU has ended, and the app is still frozen.
    ///
    /// - Parameter processes: by their numbers in the container.
    /// - Returns: what is left to do when the app runs again.
    func begin(_ processes: [Int32: Int32]) throws -> () throws -> Void {
        let diverted = files.names(in: folder).filter { files.target(of: "\(folder)/\($0)") != nil }
        for name in diverted { files.remove("\(folder)/\(name)") }
        let parts = try PageMap.all(in: folder).filter { diverted.contains($0.value.fileName) }.map { name, map in
            let memory = try? AppMemory(ofMap: name, processes)
            let image = try AppMemory.process(ofMap: name).map { try CheckpointImage(file: "\(folder)/mm-\($0).img") }
            // The target checks these pages. Later the process may have ended, or run another program.
            let code = (image?.messages.flatMap(map.kernelCode) ?? []).map {
                (place: $0.place, bytes: memory?.bytes(of: $0) ?? [])
            }
            return (map: map, memory: memory, code: code)
        }
        return {
            for (map, memory, code) in parts {
                let output = try Descriptor(path: "\(folder)/\(map.fileName)", O_WRONLY | O_CREAT | O_EXCL)
                try memory?.write(map.stretches, to: output, isExact: false)
                try checked(ftruncate(output.number, map.size), map.fileName)
                for (place, bytes) in code {
                    try checked(pwrite(output.number, bytes, bytes.count, place), map.fileName)
                }
                withExtendedLifetime(output) {}
            }
        }
    }
}

/// Saves only those pages of large memory that have changed since an earlier checkpoint.
///
/// These kernels don't track changes. But to compare a page takes a fraction of the time that CRIU needs to write it. So CRIU writes these
/// pages to /dev/null. Meanwhile all processors compare the frozen memory with the earlier pages.
final class ChangedPages {
    /// Bytes. CRIU writes fewer in no time.
    private static let smallest = 2 << 20

    /// A file of pages in the earlier checkpoint.
    private struct Earlier {
        var mapName: String
        var map: PageMap
        var pages: MappedPages
        /// For each unit of it, whether the app still has it.
        var isSame: UnsafeMutableBufferPointer<Bool>
    }

    private let folder: String
    private var earlier: [Earlier] = []

    /// Call it before the app is frozen. The folder for the new checkpoint gets another one beside it, with the earlier pages.
    init(since earlierFolder: String, into folder: String) throws {
        self.folder = folder
        let kept = folder + PageChanges.earlierSuffix
        files.removeTree(kept)
        for (mapName, map) in try PageMap.all(in: earlierFolder).sorted(by: { $0.value.file < $1.value.file })
        where map.size >= Self.smallest {
            let name = map.fileName
            files.makeFolder(kept, mode: 0o700)
            // That fails if the new checkpoint is on the disk.
            guard link("\(earlierFolder)/\(name)".forC, "\(kept)/\(name)".forC) == 0,
                let pages = try? MappedPages("\(kept)/\(name)", size: map.size, isLoaded: true),
                symlink("/dev/null", "\(folder)/\(name)".forC) == 0
            else { continue }
            let isSame = UnsafeMutableBufferPointer<Bool>.allocate(capacity: map.size / PageChanges.unit)
            isSame.initialize(repeating: false)
            earlier.append(Earlier(mapName: mapName, map: map, pages: pages, isSame: isSame))
        }
    }

    /// Call it while CRIU runs. What can't be read counts as changed.
    ///
    /// - Parameter processes: by their numbers in the container.
    func compare(_ processes: [Int32: Int32], while criu: Child) {
        for file in earlier {
            // A system call that CRIU interrupts may still write into the memory. When CRIU begins a process's map, it has stopped all threads.
            let sign = "\(folder)/\(AppMemory.process(ofMap: file.mapName) == nil ? "pagemap-1.img" : file.mapName)"
            while !files.exists(sign), Descriptor.wait(for: [criu.handle], seconds: 0.001) == nil {}
            guard files.exists(sign), let memory = try? AppMemory(ofMap: file.mapName, processes) else { continue }
            onAllProcessors(file.map.stretches.flatMap { $0.pieces(of: AppMemory.piece) }) { piece, present in
                guard memory.read(piece, into: present) else { return }
                for offset in stride(from: 0, to: piece.size, by: PageChanges.unit) {
                    let place = piece.place + offset
                    file.isSame[place / PageChanges.unit] =
                        memcmp(present + offset, file.pages.start + place, PageChanges.unit) == 0
                }
            }
        }
    }

    /// Call it when CRIU has ended, and the app is still frozen.
    ///
    /// - Throws: if some of the memory can't be found or read. Then the checkpoint must be made anew.
    func write(_ processes: [Int32: Int32]) throws {
        let maps = try PageMap.all(in: folder)
        for file in earlier {
            let path = "\(folder)/\(file.map.fileName)"
            files.remove(path)
            // When a process has begun or ended, CRIU gives the number to other memory.
            guard let (name, map) = maps.first(where: { $0.value.file == file.map.file }) else { continue }
            let isOfSame = name == file.mapName
            let changes = PageChanges(from: file.map, to: map, isSame: file.isSame.map { $0 && isOfSame })
            let output = try Descriptor(path: path + PageChanges.suffix, O_WRONLY | O_CREAT | O_EXCL)
            try output.write(changes.header)
            try AppMemory(ofMap: name, processes).write(changes.changed, to: output, isExact: true)
        }
    }
}

/// The two halves of ``LateMemory``: one before CRIU starts, and one before the app runs.
enum LatePages {
    /// - Returns: the folder that CRIU restores from. The checkpoint itself stays as it is.
    static func leaveOut(of checkpoint: String, _ call: RuncCall) throws -> String {
        let (folder, names) = (call.path(.images), files.names(in: checkpoint))
        func images(_ start: String) throws -> [(name: String, message: ProtobufMessage)] {
            try names.filter { $0.hasPrefix(start) }.flatMap { name in
                try CheckpointImage(file: "\(checkpoint)/\(name)").messages.map { (name, $0) }
            }
        }
        try files.write("", to: call.path(.lateMemory))
        files.makeFolder(folder, mode: 0o700)
        guard files.status(of: folder)?.device == files.status(of: checkpoint)?.device else { return checkpoint }
        let (memories, threads) = (try images("mm-"), try images("core-").map(\.message))
        var list = ""
        for (name, memory) in memories where !LateMemory.hasRelatives(memory, among: memories.map(\.message)) {
            let mapName = "pagemap" + name.dropFirst(2)
            let (image, pageSize) = (try CheckpointImage(file: "\(checkpoint)/\(mapName)"), Int(getpagesize()))
            guard let process = AppMemory.process(ofMap: mapName), let whole = PageMap(image, pageSize: pageSize),
                let split = LateMemory(map: image, memory: memory, threads: threads, pageSize: pageSize)
            else { continue }
            let pages = try MappedPages("\(checkpoint)/\(whole.fileName)", size: whole.size, isLoaded: false)
            let output = try Descriptor(path: "\(folder)/\(whole.fileName)", O_WRONLY | O_CREAT | O_EXCL)
            for stretch in split.early {
                try output.write(UnsafeRawBufferPointer(start: pages.start + stretch.place, count: stretch.size))
            }
            withExtendedLifetime(pages) {}
            try split.map.write(to: "\(folder)/\(mapName)")
            list +=
                ([process, whole.fileName, whole.size] + split.late.flatMap { [$0.address, $0.place, $0.size] }
                as [any CustomStringConvertible])
                .map(\.description).joined(separator: " ") + "\n"
        }
        guard !list.isEmpty else { return checkpoint }
        // The other one would get other pages than those that migrator has checked.
        let own = try PageMap.all(in: checkpoint).values.map(\.file)
        guard Set(own).count == own.count else {
            throw RuntimeError("two processes of the checkpoint have one file of pages")
        }
        for name in names where !files.exists("\(folder)/\(name)") {
            try checked(link("\(checkpoint)/\(name)".forC, "\(folder)/\(name)".forC), name)
        }
        try files.write(list, to: call.path(.lateMemory))
        return folder
    }

    /// - Parameter processes: by their numbers in the container.
    /// - Returns: the files. To close them takes long, so keep them until the app runs.
    /// - Throws: unless all pages are in their places.
    static func fill(_ processes: [Int32: Int32], from checkpoint: String, _ call: RuncCall) throws -> [MappedPages] {
        try files.read(call.path(.lateMemory)).lines.map(\.words).map { words in
            let numbers = words.compactMap { Int($0) }
            guard let process = processes[Int32(numbers[0])] else { throw RuntimeError("a process is missing") }
            let pages = try MappedPages("\(checkpoint)/\(words[1])", size: numbers[1], isLoaded: false)
            let late = stride(from: 2, to: numbers.count, by: 3).map {
                PageMap.Stretch(address: numbers[$0], place: numbers[$0 + 1], size: numbers[$0 + 2])
            }
            let isWhole = Atomic(true)
            onAllProcessors(late.flatMap { $0.pieces(of: AppMemory.piece) }) { piece, _ in
                if !AppMemory.copy(SYS_process_vm_writev, piece, of: process, pages.start + piece.place) {
                    isWhole.store(false, ordering: .relaxed)
                }
            }
            guard isWhole.load(ordering: .relaxed) else {
                throw RuntimeError(failed: "its pages can't be put in place", code: ENOMEM)
            }
            return pages
        }
    }
}
