import CSystemCalls
import Glibc
import OCICore
import Synchronization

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
