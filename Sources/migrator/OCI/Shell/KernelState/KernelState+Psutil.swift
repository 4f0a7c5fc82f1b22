import Glibc
import OCICore

/// No restore can give a process its start time back, so Python's psutil gets the new ones: see ``PsutilTime``.
extension KernelState {
    /// Returns the search for psutil's times, which adds a fact for each process that has any. CRIU may run meanwhile.
    func preparePsutilSearch() throws -> () throws -> Void {
        let users = try processes.filter { usesPsutil($0.value) }.map { number, process in
            (
                number, process,
                try files.areas(of: process).filter { $0.rights == "rw-p" && $0.isAnonymous }.map(\.range)
            )
        }
        guard !users.isEmpty else { return {} }
        let times = try startTimes()
        return { [self] in
            for (number, process, areas) in users {
                let memory = try ProcessMemory(process, O_RDONLY)
                let found = try PsutilSearch.find(
                    times, scan: { try Self.readUsedPages(of: process, in: areas, $0) },
                    read: { (try? memory.read(8, at: UInt($0)))?.native(at: 0) })
                guard !found.isEmpty else { continue }
                let words = found.map(\.word).joined(separator: " ")
                add([(PsutilTime.detail, words)], to: "process \(number), \(PsutilTime.subject)")
            }
        }
    }

    /// Writes this device's times where the memory still has those of the source.
    ///
    /// - Returns: whether it had all of them.
    func replace(_ remembered: [PsutilTime], of name: String) throws -> Bool {
        guard let number = name.after("process ")?.before(", \(PsutilTime.subject)").flatMap({ Int32($0) }),
            let process = processes[number]
        else { return false }
        let (memory, times) = (try ProcessMemory(process), try startTimes())
        return try remembered.allSatisfy { time in
            guard let new = time.value(by: times) else { return false }
            return try memory.swap(new.bitPattern.nativeBytes, at: time.address) == time.old.nativeBytes
        }
    }

    /// The kernel shifts these times by the time namespace of their reader, and each restored app has its own.
    private func startTimes() throws -> StartTimes {
        func read() throws -> StartTimes {
            let startTime = 19
            let ticks = try processes.compactMapValues {
                try files.figures(of: "/proc/\($0)").dropFirst(startTime).first.flatMap { Int($0) }
            }
            guard let boot = try files.read("/proc/stat").lines.lazy.compactMap({ $0.after("btime ") }).first,
                let seconds = Int(boot)
            else { throw RuntimeError("the time of the boot can't be read") }
            return StartTimes(ticks: ticks, boot: Double(seconds))
        }
        let namespace = "/proc/\(first)/ns/time"
        return files.exists(namespace) ? try visiting(namespace, kind: "time", read) : try read()
    }
}
