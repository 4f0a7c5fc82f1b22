import CSystemCalls
import Glibc
import OCICore

/// A file has another device number and inode on each device. Some programs remember these two numbers.
///
/// - SQLite keeps them in memory for each open database. If they differ from the file's, it refuses to write ("readonly
///   database"). And the next connection of the same process takes the database for another one, so that the two don't
///   lock each other out. The target writes the new numbers in place of the old ones.
/// - A ``Supervisor`` gets the new numbers of its services' folders in the same way.
/// - Samba finds by them who has a file open. They are keys of its tables, and can't be changed. So it doesn't move
///   while a client has a file open.
extension KernelState {
    /// Where to look for the numbers of some files.
    struct Search {
        var process: Int32
        var areas: [Range<UInt>]
        /// The name of the fact's subject, by the numbers.
        var names: [[UInt8]: String]
    }

    private static func identity(of link: String) -> [UInt8] {
        files.status(of: link).map { $0.device.nativeBytes + $0.inode.nativeBytes } ?? Array(repeating: 255, count: 16)
    }

    /// The process that remembers a file, and the file's link in /proc: an open file, or a service's working folder.
    private func remembered(_ name: String) -> (process: Int32, link: String)? {
        guard let (supervisor, service) = name.after("process ")?.cut(at: ", service ") else {
            return openFiles[name].map { ($0.process, $0.link) }
        }
        guard let process = Int32(supervisor).flatMap({ processes[$0] }),
            let other = Int32(service).flatMap({ processes[$0] })
        else { return nil }
        return (process, "/proc/\(other)/cwd")
    }

    private func searches(for names: [String], in isOfKind: (MemoryArea) -> Bool) throws -> [Search] {
        var byProcess: [Int32: [[UInt8]: String]] = [:]
        for name in names.sorted().reversed() {
            if let (process, link) = remembered(name) {
                byProcess[process, default: [:]][Self.identity(of: link)] = name
            }
        }
        return try byProcess.map { process, names in
            Search(
                process: process,
                areas: try files.areas(of: process).filter { $0.rights == "rw-p" && isOfKind($0) }.map(\.range),
                names: names)
        }
    }

    /// CRIU may run while they are performed.
    var databaseSearches: [Search] { get throws { try searches(for: databases, in: \.isAnonymous) } }

    private func services(of supervisor: Supervisor) -> [String] {
        services.filter { $0.supervisor == supervisor }.map(\.name)
    }

    func describeServices() throws {
        for supervisor in Supervisor.all {
            let searches = try searches(for: services(of: supervisor)) { ($0.path == "[stack]") == (supervisor == .s6) }
            // The runit of BusyBox keeps only one of the two numbers, which can't be told from other data. The other
            // supervisors may have children whose folders they don't remember: the loggers of services.
            for search in searches where try !perform(search) && supervisor == .runit {
                throw RuntimeError("runit would start its services anew")
            }
        }
    }

    /// When s6 has its new numbers: see ``ServiceTree``.
    func sortServiceTrees() throws {
        let largestStack = 64 << 20
        for search in try searches(for: services(of: .s6), in: { $0.path == "[stack]" }) {
            let memory = try ProcessMemory(search.process)
            for stack in search.areas where stack.count <= largestStack {
                let tree = ServiceTree(stack: try memory.read(stack.count, at: stack.lowerBound), at: stack.lowerBound)
                for (address, bytes) in tree.corrections { try memory.swap(bytes, at: address) }
            }
        }
    }

    /// Adds a fact for each file: the two numbers, and their addresses.
    ///
    /// - Returns: whether all were found.
    @discardableResult
    func perform(_ search: Search) throws -> Bool {
        let wanted = search.names.map {
            (device: $0.key.native(at: 0, as: UInt64.self), inode: $0.key.native(at: 8, as: UInt64.self), bytes: $0.key)
        }
        let devices = Array(Set(wanted.map(\.device)))
        var addresses: [[UInt8]: [Int]] = [:]
        try Self.readUsedPages(of: search.process, in: search.areas) { address, words in
            for device in devices {
                for index in 0..<words.count - 1 where words[index] == device {
                    guard let file = wanted.first(where: { $0.device == device && $0.inode == words[index + 1] }) else {
                        continue
                    }
                    addresses[file.bytes, default: []].append(address + 8 * index)
                }
            }
        }
        for (numbers, found) in addresses {
            facts["\(search.names[numbers] ?? ""), identity"] = ([numbers.hexDigits] + found.map { "\($0)" }).joined(
                separator: " ")
        }
        return addresses.count == search.names.count
    }

    /// Pages that were never used are not read. A piece ends with the first word of the next one, if that follows it.
    static func readUsedPages(
        of process: Int32, in areas: [Range<UInt>], _ visit: (Int, UnsafeBufferPointer<UInt64>) -> Void
    ) throws {
        let (page, most) = (Int(getpagesize()), 64)
        let (memory, pages) = (
            try ProcessMemory(process, O_RDONLY), try Descriptor(path: "/proc/\(process)/pagemap")
        )
        let buffer = UnsafeMutableBufferPointer<UInt64>.allocate(capacity: most * page / 8 + 1)
        defer { buffer.deallocate() }
        for area in areas.map({ Int($0.lowerBound) / page..<Int($0.upperBound) / page }) {
            for start in stride(from: area.lowerBound, to: area.upperBound, by: 8_192) {
                let count = min(8_192, area.upperBound - start)
                guard let entries = pages.read(limit: 8 * count, at: 8 * start), entries.count == 8 * count else {
                    throw RuntimeError(failed: "the pages of a process can't be listed")
                }
                var next = 0
                // The two highest bits of an entry say that the page is in memory or in swap space.
                while let first = (next..<count).first(where: { entries[8 * $0 + 7] >= 0x40 }) {
                    next =
                        (first..<min(count, first + most)).first { entries[8 * $0 + 7] < 0x40 }
                        ?? min(count, first + most)
                    let goesOn = next == count ? start + next < area.upperBound : entries[8 * next + 7] >= 0x40
                    let (address, size) = ((start + first) * page, (next - first) * page + (goesOn ? 8 : 0))
                    guard pread(memory.file.number, buffer.baseAddress, size, address) == size else {
                        throw RuntimeError(failed: "the memory of a process can't be read")
                    }
                    visit(address, UnsafeBufferPointer(start: buffer.baseAddress, count: size / 8))
                }
            }
        }
    }

    /// Writes the numbers of a file where the memory still has those of the other device.
    ///
    /// - Returns: whether it had them at all addresses.
    func replaceIdentity(of name: String, _ old: [UInt8], at addresses: [UInt]) throws -> Bool {
        guard let (process, link) = remembered(name) else { return false }
        let (memory, new) = (try ProcessMemory(process), Self.identity(of: link))
        return try addresses.allSatisfy { try memory.swap(new, at: $0) == old }
    }

    /// Whether Samba's table of open files has a regular file that a process has open.
    var hasOpenSambaFile: Bool {
        get throws {
            guard let file = openFiles.first(where: { facts[$0.key]?.hasSuffix("/locking.tdb") == true })?.value else {
                return false
            }
            let table = try files.bytes(file.link)
            let open = Set(
                openFiles.values.filter { files.status(of: $0.link)?.isRegular == true }.map {
                    Self.identity(of: $0.link)
                })
            return open.contains { memmem(table, table.count, $0, $0.count) != nil }
        }
    }
}
