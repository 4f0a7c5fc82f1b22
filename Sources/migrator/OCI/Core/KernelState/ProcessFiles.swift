/// What the kernel shows of the device and its processes. The core only reads it, and tests give it a made-up one.
package protocol KernelView {
    func read(_ path: String) throws(RuntimeError) -> String
    /// Where a link leads.
    func target(of link: String) -> String?
    /// It follows links.
    func status(of path: String) -> FileStatus?
    func names(in folder: String) -> [String]
    /// The number of the mount that has this folder.
    func mount(ofFolder path: String) throws(RuntimeError) -> String
}

package struct FileStatus: Equatable, Sendable {
    package var device: UInt64
    package var inode: UInt64
    package var mode: UInt32 = 0o100644
    package var names = 1
    package var user: UInt32 = 0
    package var group: UInt32 = 0
    package var size = 0

    package init(device: UInt64, inode: UInt64) { (self.device, self.inode) = (device, inode) }

    package var identity: String { "\(device):\(inode)" }
    package var isRegular: Bool { mode >> 12 == 8 }
    package var isFolder: Bool { mode >> 12 == 4 }
    package var isPipe: Bool { mode >> 12 == 1 }
    package var isSocket: Bool { mode >> 12 == 12 }
}

/// A file with lines such as `Name: value`: the status of a process, or the details of an open file.
package struct Fields: Sendable {
    package let all: [(name: String, value: String)]

    package init(_ text: String) {
        all = text.lines.compactMap { line in
            line.cut(at: ":").map { ($0.before, String(Substring($0.after.utf8.drop { $0 == 32 || $0 == 9 }))) }
        }
    }

    package subscript(name: String) -> String? { all.first { $0.name == name }?.value }

    /// The number that a process has in its container.
    package var innerNumber: Int32? { self["NSpid"]?.words.last.flatMap { Int32($0) } }
    /// Whether a process has another PID namespace than the device.
    package var isInContainer: Bool { self["NSpid"]?.words.count ?? 0 > 1 }
    package var hasEnded: Bool { self["State"]?.hasPrefix("Z") == true }
}

/// A line of a process's `mountinfo`.
package struct Mount: Equatable, Sendable {
    package var id: String
    package var parent: String
    /// Such as `8:1`.
    package var device: String
    package var path: String
    /// With `\040` for a space.
    package var escapedPath: String
    package var isReadOnly: Bool
    package var type: String
    /// Those of its file system.
    package var ownOptions: String

    package static func all(in text: String) throws(RuntimeError) -> [Mount] {
        try text.lines.map { line throws(RuntimeError) in
            guard let (first, second) = line.cut(at: " - "),
                case let (fields, own) = (first.parts(" "), second.parts(" ")),
                fields.count >= 6, let type = own.first
            else { throw RuntimeError("its mounts can't be read") }
            return Mount(
                id: fields[0], parent: fields[1], device: fields[2], path: unescaped(fields[4]), escapedPath: fields[4],
                isReadOnly: fields[5].parts(",").first == "ro", type: type, ownOptions: own.last ?? "")
        }
    }

    static func unescaped(_ path: String) -> String {
        guard let (start, rest) = path.cut(at: "\\"), let byte = UInt8(rest.prefix(3), radix: 8) else { return path }
        return start + String(rawBytes: [byte]) + unescaped(String(rest.dropFirst(3)))
    }

    /// As the kernel has it inside.
    package var deviceNumber: UInt64 { device.parts(":").reduce(0) { $0 << 20 | (UInt64($1) ?? 0) } }
}

/// A line of a process's `maps`.
package struct MemoryArea: Equatable, Sendable {
    /// As the kernel writes them.
    package var start: String
    package var end: String
    package var rights: String
    package var isAnonymous: Bool
    package var inode: String
    package var path: String

    package var range: Range<UInt> {
        let first = UInt(start, radix: 16) ?? 0
        return first..<max(first, UInt(end, radix: 16) ?? 0)
    }

    /// Its link below `map_files`.
    package var linkName: String {
        [range.lowerBound, range.upperBound].map { String($0, radix: 16) }.joined(separator: "-")
    }

    package static func all(in text: String) -> [MemoryArea] {
        text.utf8.split(separator: 10).compactMap { line in
            let fields = line.split(separator: 32, maxSplits: 5)
            guard fields.count >= 5, let middle = fields[0].firstIndex(of: 45) else { return nil }
            return MemoryArea(
                start: String(Substring(fields[0][..<middle])),
                end: String(Substring(fields[0][middle...].dropFirst())),
                rights: String(Substring(fields[1])), isAnonymous: fields[3].elementsEqual("00:00".utf8),
                inode: String(Substring(fields[4])),
                path: fields.count == 6 ? String(Substring(fields[5].drop { $0 == 32 })) : "")
        }
    }
}

/// Where a process has the vDSO: the kernel's code with which programs read the clock.
///
/// No thread may be in there at a checkpoint, because another kernel has other code. After a move to such a kernel the
/// process has two: CRIU lets the first one jump to the new one, and leaves that out of all later checkpoints.
package struct VDSOAreas: Sendable {
    /// `AT_SYSINFO_EHDR`, the address of the vDSO that the program was started with.
    private static let firstKey: UInt = 33
    /// ARM's instructions `ret`, `retaa`, `retab` and `svc`, and its `brk`.
    private static let exitsOnARM: [UInt32] = [0xD65F_03C0, 0xD65F_0BFF, 0xD65F_0FFF, 0xD400_0001]
    private static let breakpointOnARM: UInt32 = 0xD420_0000

    package let ranges: [Range<UInt>]

    package init(among areas: [MemoryArea], auxiliaryVector bytes: [UInt8]) {
        let word = MemoryLayout<UInt>.size
        let entry = stride(from: 0, through: bytes.count - 2 * word, by: 2 * word).first {
            bytes.native(at: $0) == Self.firstKey
        }
        let first: UInt? = entry.map { bytes.native(at: $0 + word) }
        ranges = areas.filter { $0.path == "[vdso]" || $0.isAnonymous && $0.range.lowerBound == first }.map(\.range)
    }

    package func contains(_ address: UInt) -> Bool { ranges.contains { $0.contains(address) } }

    /// - Parameter line: a stopped thread's file `syscall`, which ends with the address of its next instruction.
    package func contains(threadAt line: String) -> Bool {
        line.words.last?.after("0x").flatMap { UInt($0, radix: 16) }.map(contains) ?? false
    }

    /// The code of a vDSO for ARM, with a breakpoint in place of each instruction by which a thread can leave it.
    package static func withBreakpoints(_ code: [UInt8]) -> [UInt8] {
        stride(from: 0, to: code.count, by: MemoryLayout<UInt32>.size).flatMap { place in
            let instruction: UInt32 = code.native(at: place)
            return (exitsOnARM.contains(instruction) ? breakpointOnARM : instruction).nativeBytes
        }
    }
}

extension KernelView {
    package func mounts(of process: some CustomStringConvertible) throws(RuntimeError) -> [Mount] {
        try Mount.all(in: try read("/proc/\(process)/mountinfo"))
    }

    package func areas(of process: Int32) throws(RuntimeError) -> [MemoryArea] {
        MemoryArea.all(in: try read("/proc/\(process)/maps"))
    }

    /// In ascending order.
    package func numbers(in folder: String) -> [Int32] { names(in: folder).compactMap { Int32($0) }.sorted() }

    /// The words of its file `stat` after its name, which can have any characters.
    package func figures(of task: String) throws(RuntimeError) -> [String] {
        try read("\(task)/stat").parts(")").last?.words ?? []
    }

    /// The app: the first process of a container and those that come from it. Those of `docker exec` don't. Ended ones
    /// are left out.
    package func family(of first: Int32, among members: [Int32]) -> [Int32] {
        var children: [Int32: [Int32]] = [:]
        for member in members {
            guard let status = try? Fields(read("/proc/\(member)/status")), !status.hasEnded,
                let parent = status["PPid"].flatMap({ Int32($0) })
            else { continue }
            children[parent, default: []].append(member)
        }
        var (family, next) = ([first], 0)
        while next < family.count {
            family += children.removeValue(forKey: family[next]) ?? []
            next += 1
        }
        return family
    }

    /// Whether a command runs in the container that Docker has started beside the app, such as a health check.
    ///
    /// - Parameter time: hundredths of a second since the device's start. Older commands and their children don't
    ///   count.
    package func hasCommand(besides first: Int32, among members: [Int32], since time: Int) -> Bool {
        let (state, parent, start, all) = (0, 1, 19, Set(members))
        return members.contains { member in
            guard member != first, let figures = try? figures(of: "/proc/\(member)"), figures.count > start else {
                return false
            }
            return figures[state] != "Z" && !all.contains(Int32(figures[parent]) ?? 0)
                && Int(figures[start]) ?? 0 >= time
        }
    }
}
