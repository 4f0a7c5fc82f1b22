import CSystemCalls
import Glibc
import OCICore

/// CRIU forgets who owns a pipe, and that the reader of a named pipe has not seen a writer yet.
extension KernelState {
    /// By the names of the anonymous pipes.
    var pipeAccess: KernelFacts {
        var all = KernelFacts()
        for (name, file) in anonymousPipes {
            all[name] =
                files.status(of: file.link).map { PipeAccess(user: $0.user, group: $0.group, mode: $0.mode) }?.text
        }
        return all
    }

    func putBack(pipeAccess before: KernelFacts) throws {
        for (name, file) in anonymousPipes {
            guard let access = before[name].flatMap(PipeAccess.init) else { continue }
            try checked(chown(file.link, access.user, access.group), "the owner of \(name) can't be set")
            try checked(chmod(file.link, access.mode), "the mode of \(name) can't be set")
        }
    }

    private var anonymousPipes: [String: OpenFile] { openFiles.filter { facts[$0.key] == "a pipe" } }

    /// A reader is told of a hang-up only after a writer has come and gone. CRIU opens each named pipe for writing for
    /// a moment, so an event loop would wake up without end. A pipe that the app itself writes to needs no fact.
    func describeNamedPipes() throws {
        let ends = try namedPipes.map { name, file in
            (name: name, file: file, pipe: files.status(of: file.link)?.identity, flags: try file.flags)
        }
        let written = Set(ends.filter { $0.flags & O_ACCMODE != O_RDONLY }.map(\.pipe))
        for end in ends where !written.contains(end.pipe) && end.flags & Linux.onlyPath == 0 {
            facts["\(end.name), \(Repair.awaitedWriter)"] = try end.file.isHungUp ? nil : "yes"
        }
    }

    /// Lets the process open a named pipe anew, under the same number. It needs ``ControlGroup/whileTraced(_:)``.
    func reopenNamedPipe(_ file: OpenFile) throws {
        let (process, number, flags) = (TracedProcess(id: file.process), Int(file.number), try file.flags)
        guard flags & O_ACCMODE == O_RDONLY, files.status(of: file.link)?.isPipe == true else { return }
        let new = try process.call(
            SYS_openat, Int(AT_FDCWD), "/proc/self/fd/\(number)".rawBytes + [0], Int(O_RDONLY | O_NONBLOCK))
        guard new >= 0 else { return }
        // An epoll knows the open file, and not only its number.
        let (add, remove) = (1, 2)
        var waits: [(epoll: Int, event: [UInt8])] = []
        for epoll in OpenFile.all(of: file.process) where files.target(of: epoll.link) == "anon_inode:[eventpoll]" {
            guard let event = ProcessFacts.epollEvent(ofFile: file.number, try epoll.details),
                try process.call(SYS_epoll_ctl, Int(epoll.number), remove, number, 0) == 0
            else { continue }
            waits.append((Int(epoll.number), event))
        }
        var results = [
            try process.call(SYS_fcntl, new, Int(F_SETFL), Int(flags)),
            try process.call(SYS_dup3, new, number, Int(flags & O_CLOEXEC)), try process.call(SYS_close, new),
        ]
        results += try waits.map { try process.call(SYS_epoll_ctl, $0.epoll, add, number, $0.event) }
        if let error = results.first(where: { $0 < 0 }) {
            throw RuntimeError(failed: "a named pipe can't be opened again", code: Int32(-error))
        }
    }
}

extension KernelState.OpenFile {
    fileprivate var flags: Int32 { get throws { Int32(try details["flags"] ?? "", radix: 8) ?? 0 } }

    var isHungUp: Bool {
        get throws {
            let own = try copy()
            var asked = pollfd(fd: own.number, events: 0, revents: 0)
            try withExtendedLifetime(own) { _ = try checked(poll(&asked, 1, 0), "a named pipe can't be examined") }
            return asked.revents & Int16(POLLHUP) != 0
        }
    }
}
