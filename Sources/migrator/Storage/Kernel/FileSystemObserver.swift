import CLinux
import Dispatch
import Glibc
import Runtime
import Synchronization

/// Reads the events of one file system on a thread of its own, for all its watches. It stops with the last of them.
///
/// One trace records all files, and a second one only the followed ones. So when a bulk write overflows the first, the
/// followed files keep their ranges.
final class FileSystemObserver: Sendable {
    private struct State {
        var names: NameQueue?
        var allFiles: Trace
        var followedFiles: Trace?
        var cover = InodeCover()
        /// The inodes that were followed after `cover` was made.
        var newcomers: [UInt64] = []
        var isRenewing = false
        var logs: [Int: EventLog] = [:]
        var lastSubscription = 0
        var isStopped = false
    }

    /// Milliseconds between two wake-ups by fanotify. Meanwhile the kernel merges the events of a file.
    private static let nameInterval: Int32 = 100
    /// Milliseconds between two renewals of the cover.
    private static let longestRest: Int64 = 5_000
    /// Opens and closes traces. That can wait for other users of tracing, which the reading thread must not.
    private static let renewals = DispatchQueue(label: "traces")

    let system: FileSystem
    let reportsNames: Bool
    private let events: [TraceEvent]
    private let epoll: OpenFile
    private let stopSignal: OpenFile
    /// Nil after the thread has ended.
    private let state: Mutex<State?>

    init(_ system: FileSystem, at folder: OpenFile) throws {
        self.system = system
        events = try TraceEvent.all(for: system)
        epoll = try OpenFile(epoll_create1(Int32(EPOLL_CLOEXEC)), "epoll")
        stopSignal = try OpenFile(eventfd(0, Int32(EFD_CLOEXEC)), "eventfd")
        let trace = try Trace(events, of: system)
        var names: NameQueue?
        do { names = try NameQueue(system, at: folder) } catch {
            ChangeWatch.logOnce("each pause walks all folders, because the kernel tells no changed names: \(error)")
        }
        reportsNames = names != nil
        let group = names?.group.descriptor
        state = Mutex(State(names: names, allFiles: trace))
        for descriptor in trace.descriptors + [stopSignal.descriptor] { try wake(on: descriptor) }
        if let group { try wake(on: group, flags: EPOLLONESHOT.rawValue) }
        try startThread()
    }

    /// - Returns: nil if it has stopped.
    func subscribe(to subvolume: UInt64?) -> Int? {
        whileRunning { state in
            drain(&state)
            state.lastSubscription += 1
            state.logs[state.lastSubscription] = EventLog(subvolume: subvolume)
            return state.lastSubscription
        }
    }

    func unsubscribe(_ subscription: Int) {
        whileRunning { state in
            state.logs[subscription] = nil
            if state.logs.isEmpty { stop(&state) }
        }
    }

    func stop() { whileRunning { stop(&$0) } }

    func follow(_ inode: UInt64, for subscription: Int) {
        whileRunning { state in
            guard state.logs[subscription]?.followed.insert(inode).inserted == true else { return }
            state.newcomers.append(inode)
            if !state.isRenewing { Self.renewals.async { self.renewWhileNeeded() } }
            state.isRenewing = true
        }
    }

    func forget(_ inode: UInt64, for subscription: Int) {
        whileRunning { _ = $0.logs[subscription]?.followed.remove(inode) }
    }

    func take(for subscription: Int) -> FileEvents {
        let events = whileRunning { state -> FileEvents in
            drain(&state)
            if !state.allFiles.isRunning() || state.followedFiles?.isRunning() == false { restartTraces(&state) }
            return state.logs[subscription]?.take(at: MonotonicClock.nowMilliseconds()) ?? FileEvents()
        }
        return events ?? FileEvents()
    }

    /// Returns when the second trace has all followed files.
    func waitForCover() { Self.renewals.sync { renewCover() } }

    @discardableResult
    private func whileRunning<Result: Sendable>(_ body: (inout State) -> Result) -> Result? {
        state.withLock { stored in
            guard stored?.isStopped == false, var state = stored.take() else { return nil }
            defer { stored = state }
            return body(&state)
        }
    }

    private func stop(_ state: inout State) {
        state.isStopped = true
        eventfd_write(stopSignal.descriptor, 1)
    }

    // MARK: Reading

    private func startThread() throws {
        var thread = pthread_t()
        let context = Unmanaged.passRetained(self)
        let start: @convention(c) (UnsafeMutableRawPointer?) -> UnsafeMutableRawPointer? = { context in
            if let context { Unmanaged<FileSystemObserver>.fromOpaque(context).takeRetainedValue().run() }
            return nil
        }
        let code = pthread_create(&thread, nil, start, context.toOpaque())
        guard code == 0 else {
            context.release()
            throw FileError("start", "a thread", code: code)
        }
        pthread_detach(thread)
    }

    private func wake(on descriptor: Int32, _ operation: Int32 = EPOLL_CTL_ADD, flags: UInt32 = 0) throws {
        var event = epoll_event(events: EPOLLIN.rawValue | flags, data: epoll_data_t(fd: descriptor))
        try epoll.check("use", epoll_ctl(epoll.descriptor, operation, descriptor, &event))
    }

    private func run() {
        let group = state.withLock { $0?.names?.group.descriptor }
        let forever: Int32 = -1
        var timeout = forever
        while whileRunning(drain) != nil {
            var event = epoll_event()
            let count = epoll_wait(epoll.descriptor, &event, 1, timeout)
            if count == 0, let group {
                try? wake(on: group, EPOLL_CTL_MOD, flags: EPOLLONESHOT.rawValue)
                timeout = forever
            } else if count > 0, event.data.fd == group {
                timeout = Self.nameInterval
            }
        }
        // Closes the traces outside the lock.
        _ = state.withLock { $0.take() }
    }

    private func drain(_ state: inout State) {
        let followed = state.followedFiles?.drain() ?? (changes: [], isComplete: true)
        let all = state.allFiles.drain()
        var changes = followed.changes + all.changes
        if !all.isComplete {
            for inode in state.newcomers where !state.cover.contains(inode) {
                changes.append(ContentChange(file: InodeHandle(inode: inode), range: ContentChange.wholeFile))
            }
        }
        var entries: [(file: InodeHandle, name: [UInt8]?)] = []
        let hasAllNames = state.names?.drain { entries.append(($0, $1)) } ?? false
        // Each packet of each app comes here, and there is a log for each folder.
        if changes.isEmpty, entries.isEmpty, hasAllNames, all.isComplete, followed.isComplete { return }
        let time = MonotonicClock.nowMilliseconds()
        updateLogs(&state) { log in
            if !hasAllNames { log.loseNames() }
            if !all.isComplete { log.loseInodes() }
            if !followed.isComplete { log.loseRanges() }
            for change in changes { log.add(change, at: time) }
            for entry in entries { log.add(entry.file, name: entry.name) }
        }
    }

    private func updateLogs(_ state: inout State, _ update: (inout EventLog) -> Void) {
        for subscription in Array(state.logs.keys) { update(&state.logs[subscription, default: EventLog()]) }
    }

    // MARK: Replacing traces

    private func startTrace(_ cover: InodeCover?) throws -> Trace {
        let trace = try Trace(events, of: system, cover: cover)
        for descriptor in trace.descriptors { try wake(on: descriptor) }
        return trace
    }

    /// After the CPUs have changed.
    private func restartTraces(_ state: inout State) {
        updateLogs(&state) { log in
            log.loseInodes()
            log.loseRanges()
        }
        do {
            state.allFiles = try startTrace(nil)
            if state.followedFiles != nil { state.followedFiles = try startTrace(state.cover) }
        } catch { fail(&state, error) }
    }

    private func fail(_ state: inout State, _ error: any Error) {
        ChangeWatch.logOnce("changed files are read whole, because tracing has failed: \(error)")
        stop(&state)
    }

    /// While a first round follows file after file, this takes about a twentieth of the time.
    private func renewWhileNeeded() {
        let isNeeded = whileRunning { state -> Bool in
            state.isRenewing = !state.newcomers.isEmpty
            return state.isRenewing
        }
        guard isNeeded == true else { return }
        let began = MonotonicClock.nowMilliseconds()
        renewCover()
        let rest = min(20 * (MonotonicClock.nowMilliseconds() - began + 1), Self.longestRest)
        Self.renewals.asyncAfter(deadline: .now() + .milliseconds(Int(rest))) { self.renewWhileNeeded() }
    }

    /// Replaces the trace of the followed files by one that also has the newcomers. For a moment both record.
    private func renewCover() {
        let work = whileRunning { state -> (newcomers: Int, followed: [Set<UInt64>]) in
            let cover = state.cover
            state.newcomers.removeAll(where: cover.contains)
            return (state.newcomers.count, state.logs.values.map(\.followed))
        }
        guard let work, work.newcomers > 0 else { return }
        let cover = InodeCover(Array(work.followed.joined()))
        do {
            var trace = cover.spans.isEmpty ? nil : try startTrace(cover)
            whileRunning { state in
                drain(&state)
                swap(&state.followedFiles, &trace)
                state.cover = cover
                state.newcomers.removeFirst(work.newcomers)
            }
        } catch { whileRunning { fail(&$0, error) } }
    }
}
