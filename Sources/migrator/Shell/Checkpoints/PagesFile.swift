import Contracts
import Glibc
import MigratorCore
import MigratorStorage
import OCICore
import Runtime

/// A file of memory pages, mapped into this process. It can be removed meanwhile.
final class PagesFile: @unchecked Sendable {
    let pages: UnsafeRawBufferPointer

    var count: Int { pages.count / PageDelta.pageSize }

    init(_ path: String) throws {
        // Another device has sent it: it may be a link or a pipe.
        let file = open(path, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK)
        guard file >= 0 else { throw FileError("open", path) }
        defer { close(file) }
        var status = stat()
        guard fstat(file, &status) == 0 else { throw FileError("read", path) }
        let size = Int(status.st_size)
        guard size > 0 else {
            pages = UnsafeRawBufferPointer(start: nil, count: 0)
            return
        }
        let address = mmap(nil, size, PROT_READ, MAP_SHARED, file, 0)
        guard address != MAP_FAILED else { throw FileError("map", path) }
        pages = UnsafeRawBufferPointer(start: address, count: size)
    }

    /// Maps these pages at once, which is faster than one by one. Without this they can be read, too.
    func load(_ places: Range<Int>) {
        let populateRead: Int32 = 22
        // The address must be at a page of the kernel, which may be larger.
        let start = places.lowerBound * PageDelta.pageSize & ~(Int(getpagesize()) - 1)
        guard let address = pages.baseAddress, !places.isEmpty else { return }
        madvise(
            UnsafeMutableRawPointer(mutating: address + start), places.upperBound * PageDelta.pageSize - start,
            populateRead)
    }

    deinit { if let address = pages.baseAddress { munmap(UnsafeMutableRawPointer(mutating: address), pages.count) } }
}

extension PagesFile {
    /// Gives each file of pages in a checkpoint the number of its process or shared memory.
    ///
    /// CRIU counts these files from 1. Whenever a process begins or ends, the later ones would get other names, and be
    /// compared with the wrong pages.
    static func numberByOwner(in checkpoint: String) throws {
        var maps: [(path: String, image: [UInt8], old: UInt32, new: UInt32)] = []
        for name in Folder.names(checkpoint) where name.hasPrefix("pagemap-") {
            let path = "\(checkpoint)/\(name)"
            guard let new = CheckpointMemory.ownersNumber(map: name), !maps.contains(where: { $0.new == new }),
                let (image, old) = CheckpointMemory.renumber(map: try DurableFile(path: path).read() ?? [], to: new)
            else { return }
            maps.append((path, image, old, new))
        }
        for map in maps {
            let (old, new) = ("\(checkpoint)/pages-\(map.old).img", "\(checkpoint)/pages-\(map.new).img")
            guard rename(old, new) == 0 else { throw FileError("rename", old) }
            let output = try OutputFile(map.path)
            try map.image.withUnsafeBytes { try output.write($0) }
            try output.truncate(map.image.count)
        }
    }
}

/// The difference of a file of memory pages on disk: the length of a ``PageDelta``, the delta, and the new pages.
enum PageDeltaFile {
    static let suffix = PageChanges.suffix

    static func write(_ delta: PageDelta, of pages: UnsafeRawBufferPointer, to path: String) throws {
        let file = try OutputFile(path)
        let header = delta.encoded
        var length = ByteWriter()
        length.integer(UInt64(header.count))
        try (length.bytes + header).withUnsafeBytes { try file.write($0) }
        var place = 0
        for run in delta.runs {
            let range = place * PageDelta.pageSize..<(place + Int(run.count)) * PageDelta.pageSize
            if run.source == nil { try file.write(UnsafeRawBufferPointer(rebasing: pages[range])) }
            place += Int(run.count)
        }
    }

    /// Completes the folder `delta`, with the pages that have not changed since the checkpoint in `earlier`.
    ///
    /// - Parameters:
    ///   - isDurable: whether it must be possible to repeat this after a power cut.
    ///   - isRepeatable: whether it must be after a crash. Otherwise it is faster.
    /// - Throws: `Problem` if the two don't fit together. Then the earlier checkpoint can't be used any more.
    static func complete(_ delta: String, with earlier: String, isDurable: Bool = false, isRepeatable: Bool = true)
        throws
    {
        for name in Folder.names(delta) where name.hasSuffix(suffix) {
            let changes = try PagesFile("\(delta)/\(name)")
            let pages = String(name.dropLast(suffix.count))
            try complete("\(delta)/\(pages)", with: "\(earlier)/\(pages)", changes.pages, isRepeatable: isRepeatable)
            if isDurable { try OpenFile(open("\(delta)/\(pages)", O_RDONLY | O_CLOEXEC), pages).writeToDisk() }
            unlink("\(delta)/\(name)")
        }
    }

    private static func complete(
        _ path: String, with earlier: String, _ file: UnsafeRawBufferPointer, isRepeatable: Bool
    ) throws {
        let invalid = Problem(400, "invalid-checkpoint", "the checkpoint's changes don't fit to the earlier checkpoint")
        guard file.count >= 8 else { throw invalid }
        let length = UInt64(bigEndian: file.load(as: UInt64.self))
        guard length <= min(UInt64(file.count - 8), 1 << 28) else { throw invalid }
        let delta = try PageDelta(encoded: Array(file[8..<8 + Int(length)]))
        let new = UnsafeRawBufferPointer(rebasing: file[(8 + Int(length))...])
        // If this was interrupted, the earlier file may have been moved already.
        let isMoved = access(earlier, F_OK) != 0
        let old = try PagesFile(isMoved ? path : earlier)
        // Not multiplied, because the other device chooses the number.
        guard delta.isValid(for: old.pages.count / PageDelta.pageSize),
            delta.newPages == new.count / PageDelta.pageSize, new.count.isMultiple(of: PageDelta.pageSize)
        else { throw invalid }
        // Most often only the new pages have to be written.
        let shifts = isRepeatable ? nil : delta.shifts
        let isInPlace = delta.keepsPlaces || shifts != nil
        let room = Folder.free(String(path[..<(path.lastIndex(of: "/") ?? path.endIndex)])) - Folder.reserve
        let present = isInPlace ? old.pages.count / PageDelta.pageSize : 0
        guard Int64(delta.pages - present) < max(1, room / Int64(PageDelta.pageSize)) else {
            throw Problem(507, "disk-full", "there is no room for the checkpoint in \(path)")
        }
        if isInPlace, !isMoved, rename(earlier, path) != 0 { throw FileError("move", earlier) }
        if let shifts, !shifts.isEmpty {
            try shift(shifts, in: path, from: old.pages.count, to: delta.pages * PageDelta.pageSize)
        }
        let output = try OutputFile(path)
        var (place, used) = (0, 0)
        for run in delta.runs {
            let size = Int(run.count) * PageDelta.pageSize
            if let source = run.source {
                let start = Int(source) * PageDelta.pageSize
                if !isInPlace {
                    try output.write(UnsafeRawBufferPointer(rebasing: old.pages[start..<start + size]), at: place)
                }
            } else {
                try output.write(UnsafeRawBufferPointer(rebasing: new[used..<used + size]), at: place)
                used += size
            }
            place += size
        }
        try output.truncate(place)
    }

    /// To move pages within a file is much faster than to write a new one.
    private static func shift(_ shifts: [PageDelta.Shift], in path: String, from old: Int, to new: Int) throws {
        let (file, size, page) = (open(path, O_RDWR | O_CLOEXEC | O_NOFOLLOW), max(old, new), PageDelta.pageSize)
        defer { if file >= 0 { close(file) } }
        // Without room, a write to the mapping would end this process.
        guard file >= 0, posix_fallocate(file, 0, size) == 0,
            let pages = mmap(nil, size, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_POPULATE, file, 0), pages != MAP_FAILED
        else { throw FileError("write", path) }
        defer { munmap(pages, size) }
        for shift in shifts { memmove(pages + shift.to * page, pages + shift.from * page, shift.count * page) }
    }
}
