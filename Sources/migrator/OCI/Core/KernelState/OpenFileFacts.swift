/// The facts that follow from the kernel's texts about a process and its open files. Each is named by what follows the
/// name of its subject.
package enum ProcessFacts {
    package typealias List = [(detail: String, value: String)]

    private static let compared = [
        "Umask", "Uid", "Gid", "Groups", "Threads", "SigIgn", "SigCgt", "CapPrm", "CapEff", "NoNewPrivs", "Seccomp",
    ]

    package static func of(status: Fields, timers: String) -> List {
        var facts: List = status.all.filter { compared.contains($0.name) }.map { ($0, $1.words.joined(separator: " ")) }
        var (id, signal) = ("", "")
        for (name, value) in Fields(timers).all {
            if name == "ID" { id = value }
            if name == "signal" { signal = value }
            // The clock of a process has its number in it.
            if name == "ClockID", !value.hasPrefix("-") {
                facts.append(("timer \(id)", "signal \(signal), clock \(value)"))
            }
        }
        return facts
    }

    /// Of files and shared memory. The kernel may split or join the parts of a mapping.
    ///
    /// - Parameter path: gives the name that the file of an area has on every device.
    package static func of(_ areas: [MemoryArea], path: (MemoryArea) throws -> String) rethrows -> List {
        var (facts, last): (List, (end: String, kind: String)) = ([], ("", ""))
        for area in areas where area.path.utf8.first == 47 {
            let kind = "\(try path(area)) \(area.rights)"
            let detail = last == (area.start, kind) ? facts.removeLast().detail : "mapping at \(area.start)"
            facts.append((detail, "\(kind) up to \(area.end)"))
            last = (area.end, kind)
        }
        return facts
    }

    /// The flags and the locks of an open file.
    package static func of(file path: String, _ details: Fields) -> List {
        let (access, synchronous, closeOnExec) = (3, 0o4010000, 0o2000000)
        // A terminal that runc 1.3 has opened seems to be closed by exec, though it isn't.
        let compared =
            access | Int(Repair.changeableFlags) | synchronous | (path.hasPrefix("/dev/pts/") ? 0 : closeOnExec)
        let locks: List = details.all.filter { $0.name == "lock" }.map(\.value.words).filter {
            $0.count >= 7 && $0[1] != "->"
        }.map {
            ("lock \($0[1]) \($0[$0.count - 2])-\($0[$0.count - 1])", $0[3])
        }
        return [("flags", String((Int(details["flags"] ?? "", radix: 8) ?? 0) & compared, radix: 8))] + locks
    }

    /// Of a file that only tells of events: inotify, epoll, eventfd, timerfd and signalfd.
    package static func ofEvents(_ details: Fields) -> List {
        var (facts, waits): (List, [String: Int]) = ([], [:])
        for (name, value) in details.all {
            let words = value.words
            switch name {
            case "inotify wd":
                // The other bits of a watch only leave events out.
                let events = number("mask:", in: words) & 0xFFF
                facts.append(("watch \(number("", in: words))", "events \(String(events, radix: 16))"))
            case "tfd" where words.count > 4:
                // The kernel adds errors and hang-ups to what a program waits for.
                let events = (UInt64(words[2], radix: 16) ?? 0) | 0x18
                waits["waiting for events \(String(events, radix: 16)) of \(words[4])", default: 0] += 1
            case "eventfd-semaphore" where value == "1", "eventfd-count", "sigmask", "clockid", "it_interval":
                facts.append((name, value))
            default: break
            }
        }
        return facts + waits.sorted { $0.key < $1.key }.map { ($0, "\($1)") }
    }

    private static func number(_ start: String, in words: [String]) -> UInt64 {
        words.lazy.compactMap { $0.after(start) }.first.flatMap { UInt64($0, radix: 16) } ?? 0
    }

    /// The files that an inotify watches.
    package static func watched(_ details: Fields) -> [Inode] {
        details.all.filter { $0.name == "inotify wd" }.map(\.value.words).map {
            Inode(device: number("sdev:", in: $0), number: number("ino:", in: $0))
        }
    }

    /// An encrypted database has no mark at its start, but SQLite's lock on its second gigabyte.
    package static func isDatabase(start: [UInt8], _ details: Fields) -> Bool {
        start.elementsEqual("SQLite format 3\0".utf8)
            || details.all.contains { $0.name == "lock" && $0.value.hasSuffix(" 1073741826 1073742335") }
    }
}

/// A file without its path.
package struct Inode: Hashable, Sendable {
    /// See ``Mount/deviceNumber``.
    package var device: UInt64
    package var number: UInt64

    package init(device: UInt64, number: UInt64) { (self.device, self.number) = (device, number) }
}
