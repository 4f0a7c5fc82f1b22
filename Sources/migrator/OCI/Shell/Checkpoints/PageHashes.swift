import CPoly1305
import Glibc
import OCICore

/// What a source remembers of a file of pages that it has sent: a hash of each ``PageChanges/unit``.
///
/// Poly1305 is a universal hash. Its key is random for each move, and neither the key nor a hash leaves the device, so
/// not even the app can make two pages with one hash.
final class PageHashes {
    private static let size = Int(crypto_onetimeauth_poly1305_BYTES)

    private let key: [UInt8]
    private let hashes: UnsafeMutablePointer<UInt8>
    private let count: Int

    /// - Parameter earlier: the file with the key of the move's last round, if there was one.
    static func key(in earlier: String?) throws -> [UInt8] {
        // This chooses the fastest code for the CPU.
        guard sodium_init() >= 0 else { throw RuntimeError("libsodium can't be started") }
        let length = Int(crypto_onetimeauth_poly1305_KEYBYTES)
        guard let key = try Descriptor(path: earlier ?? "/dev/urandom").read(limit: length), key.count == length else {
            throw RuntimeError("there is no key for the hashes of the pages")
        }
        return key
    }

    init(of map: PageMap, key: [UInt8]) {
        self.key = key
        count = map.size / PageChanges.unit * Self.size
        hashes = .allocate(capacity: count)
    }

    deinit { hashes.deallocate() }

    func read(from path: String) throws {
        let file = try Descriptor(path: path)
        defer { withExtendedLifetime(file) {} }
        guard pread(file.number, hashes, count, 0) == count else { throw RuntimeError("\(path) is too short") }
    }

    func write(to path: String) throws {
        try Descriptor(path: path, O_WRONLY | O_CREAT | O_TRUNC).write(.init(start: hashes, count: count))
    }

    /// - Parameter place: of the page in its file, in bytes.
    func has(_ page: UnsafeRawPointer, at place: Int) -> Bool {
        let bytes = page.assumingMemoryBound(to: UInt8.self)
        return crypto_onetimeauth_poly1305_verify(hash(at: place), bytes, UInt64(PageChanges.unit), key) == 0
    }

    func record(_ pages: UnsafeRawPointer, as piece: PageMap.Stretch) {
        for offset in stride(from: 0, to: piece.size, by: PageChanges.unit) {
            let bytes = (pages + offset).assumingMemoryBound(to: UInt8.self)
            crypto_onetimeauth_poly1305(hash(at: piece.place + offset), bytes, UInt64(PageChanges.unit), key)
        }
    }

    func copy(_ piece: PageMap.Stretch, from earlier: PageHashes, at place: Int) {
        hash(at: piece.place).update(from: earlier.hash(at: place), count: piece.size / PageChanges.unit * Self.size)
    }

    private func hash(at place: Int) -> UnsafeMutablePointer<UInt8> { hashes + place / PageChanges.unit * Self.size }
}

/// A file of pages that the target has, and which of them the app still has.
final class SentPages {
    let map: PageMap
    let hashes: PageHashes
    private let isSame: UnsafeMutableBufferPointer<Bool>

    init(_ map: PageMap, key: [UInt8], hashes path: String) throws {
        self.map = map
        hashes = PageHashes(of: map, key: key)
        try hashes.read(from: path)
        isSame = .allocate(capacity: map.size / PageChanges.unit)
        isSame.initialize(repeating: false)
    }

    deinit { isSame.deallocate() }

    /// What can't be read counts as changed.
    func compare(with memory: AppMemory) {
        isSame.update(repeating: false)
        onAllProcessors(map.stretches.flatMap { $0.pieces(of: AppMemory.piece) }) { piece, present in
            guard memory.readQuickly(piece, into: present) else { return }
            for offset in stride(from: 0, to: piece.size, by: PageChanges.unit) {
                let place = piece.place + offset
                isSame[place / PageChanges.unit] = hashes.has(present + offset, at: place)
            }
        }
    }

    func changes(to new: PageMap) -> PageChanges { PageChanges(from: map, to: new, isSame: Array(isSame)) }
}
