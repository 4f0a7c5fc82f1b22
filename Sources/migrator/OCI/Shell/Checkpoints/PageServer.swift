import CSystemCalls
import Glibc
import OCICore

/// Gives migrator the pages of a move's checkpoint straight from the app, so that the source needs no room for them.
///
/// CRIU writes the pages to /dev/null, and still lists their addresses. See docs/decisions/0068-a-short-pause.md.
final class PageServer {
    /// CRIU numbers its files of pages from 1: one for each process, and seldom more than these for shared memory.
    private static let sharedFiles = 32
    /// Seconds between two looks at whether the checkpoint is still needed.
    private static let watchInterval = 0.5
    private static let keyName = "key"

    /// A file of pages that the checkpoint lacks.
    private struct Part {
        let map: PageMap
        /// Nil only for a running app, whose pages the target then gets later.
        let memory: AppMemory?
        let sent: SentPages?
        /// The target checks the kernel's code, and the process of a running app may have ended when it is read.
        var code: [(address: Int, bytes: [UInt8])] = []
    }

    private let call: RuncCall
    private let folder: String
    /// Otherwise the app runs on, and its pages are from no single moment.
    private let isFrozen: Bool
    /// The folder of the checkpoint that the target has.
    private let earlier: String?
    private let key: [UInt8]
    /// By the names of their maps.
    private var sent: [String: SentPages] = [:]
    /// The numbers of the files whose memory only CRIU can find.
    private var leftToCRIU: Set<UInt32> = []
    private var parts: [Part] = []

    private var hashesFolder: String { folder + PageStream.hashesSuffix }

    /// Call it before the app is frozen.
    init(_ call: RuncCall, folder: String, isFrozen: Bool) throws {
        self.call = call
        self.folder = folder
        self.isFrozen = isFrozen
        // Without its hashes, all pages are sent.
        earlier = call.lines(of: .stream).first { files.exists($0 + PageStream.hashesSuffix) }
        key = try PageHashes.key(in: earlier.map { "\($0)\(PageStream.hashesSuffix)/\(Self.keyName)" })
        files.makeFolder(hashesFolder, mode: 0o700)
        try files.replace("\(hashesFolder)/\(Self.keyName)", by: key)
        guard let earlier else { return }
        for (name, map) in try PageMap.all(in: earlier) {
            sent[name] = try? SentPages(map, key: key, hashes: "\(earlier)\(PageStream.hashesSuffix)/\(map.fileName)")
            if sent[name] == nil, isFrozen { leftToCRIU.insert(map.file) }
        }
    }

    // MARK: The checkpoint

    /// Call it before CRIU starts.
    func divert(processes: Int) {
        for number in 1...UInt32(processes + Self.sharedFiles) where !leftToCRIU.contains(number) {
            symlink("/dev/null", "\(folder)/pages-\(number).img".forC)
        }
    }

    /// - Parameter processes: by their numbers in the container.
    func compare(_ processes: [Int32: Int32], while criu: Child) {
        for (name, pages) in sent.sorted(by: { $0.value.map.file < $1.value.map.file }) where isFrozen {
            // A system call that CRIU interrupts may still write into the memory. When CRIU begins a process's map, it
            // has stopped all threads.
            let sign = "\(folder)/\(AppMemory.process(ofMap: name) == nil ? "pagemap-1.img" : name)"
            while !files.exists(sign), Descriptor.wait(for: [criu.handle], seconds: 0.001) == nil {}
            if files.exists(sign), let memory = try? AppMemory(ofMap: name, processes) { pages.compare(with: memory) }
        }
    }

    /// Call it when CRIU has ended, and the app is still frozen.
    ///
    /// - Returns: false if CRIU must run again, to write memory that only it can find.
    func findMemory(_ processes: [Int32: Int32]) throws -> Bool {
        let diverted = files.names(in: folder).filter { files.target(of: "\(folder)/\($0)") != nil }
        for name in diverted { files.remove("\(folder)/\(name)") }
        parts = try PageMap.all(in: folder).filter { diverted.contains($0.value.fileName) }.map { name, map in
            // When a process has begun or ended, CRIU gives the number to other memory.
            let known = sent[name]?.map.file == map.file ? sent[name] : nil
            var part = Part(map: map, memory: try? AppMemory(ofMap: name, processes), sent: known)
            if !isFrozen, let process = AppMemory.process(ofMap: name) {
                let code = try CheckpointImage(file: "\(folder)/mm-\(process).img").messages.flatMap(map.kernelCode)
                part.code = code.flatMap { $0.pieces(of: PageChanges.unit) }.map {
                    ($0.address, part.memory?.bytes(of: $0) ?? [])
                }
            }
            return part
        }
        let missing = parts.filter { $0.memory == nil }.map(\.map.file)
        leftToCRIU.formUnion(missing)
        return missing.isEmpty || !isFrozen
    }

    // MARK: Answers

    /// Leaves a process behind, which answers as long as the checkpoint is complete. It outlasts a restart of migrator.
    func start() throws {
        let path = call.path(.pages)
        let listener = try Descriptor(socket(AF_UNIX, Int32(SOCK_STREAM.rawValue), 0), path)
        let address = UInt16(AF_UNIX).nativeBytes + path.rawBytes + [0]
        files.remove(path)
        try checked(systemCall(SYS_bind, listener.number, address, address.count), path)
        try checked(listen(listener.number, 1), path)
        let mark = try Descriptor(path: "\(folder)/complete")
        func isValid() -> Bool { files.status(of: mark.path)?.names == 1 && (!isFrozen || call.has(.held)) }
        _ = try Child(running: {
            // Docker waits for the end of the runtime's output, and migrator for its lock.
            let needed = ([listener, mark] + parts.compactMap(\.memory?.file)).map(\.number)
            for number in files.names(in: "/proc/self/fd").compactMap({ Int32($0) }) where !needed.contains(number) {
                close(number)
            }
            while isValid() {
                guard Descriptor.wait(for: [listener], seconds: Self.watchInterval) != nil else { continue }
                guard let client = try? Descriptor(accept(listener.number, nil, nil), path) else { break }
                if (try? answer(client)) != nil, isValid() { try? client.write([PageStream.confirmation]) }
                if !isFrozen { break }
            }
            return 0
        })
    }

    private func answer(_ client: Descriptor) throws {
        let request = String(rawBytes: client.read() ?? []).lines
        guard request.first == folder else { throw RuntimeError("the request is for another checkpoint") }
        let changes = parts.map { part -> PageChanges? in
            guard request.dropFirst().first == earlier, let sent = part.sent else { return nil }
            if !isFrozen, let memory = part.memory { sent.compare(with: memory) }
            return sent.changes(to: part.map)
        }
        try client.write(PageStream.contents(zip(parts, changes).map { PageStream.File($0.map, $1) }))
        for (part, changes) in zip(parts, changes) { try send(part, changes, to: client) }
    }

    private func send(_ part: Part, _ changes: PageChanges?, to client: Descriptor) throws {
        let hashes = isFrozen || part.memory == nil ? nil : PageHashes(of: part.map, key: key)
        if let hashes, let sent = part.sent {
            for case (let piece, let place?) in part.map.pieces(since: sent.map) {
                hashes.copy(piece, from: sent.hashes, at: place)
            }
        }
        if let changes { try client.write(changes.header) }
        let buffer = UnsafeMutableRawPointer.allocate(byteCount: AppMemory.piece, alignment: PageChanges.unit)
        defer { buffer.deallocate() }
        for piece in (changes?.changed ?? part.map.stretches).flatMap({ $0.pieces(of: AppMemory.piece) }) {
            if part.memory?.read(piece, into: buffer) != true {
                guard !isFrozen else { throw RuntimeError(failed: "the memory of a process can't be read") }
                memset(buffer, 0, piece.size)
            }
            for (address, bytes) in part.code where (0..<piece.size).contains(address - piece.address) {
                memcpy(buffer + (address - piece.address), bytes, bytes.count)
            }
            // The hashes are of the very bytes that the target gets, whatever the app writes meanwhile.
            hashes?.record(buffer, as: piece)
            try client.write(UnsafeRawBufferPointer(start: buffer, count: piece.size))
        }
        try hashes?.write(to: "\(hashesFolder)/\(part.map.fileName)")
    }
}
