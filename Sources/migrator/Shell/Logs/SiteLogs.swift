import Contracts
import Runtime
import Synchronization
import Transport

/// One request for the logs of apps: those of all their containers on all devices, in the order of time.
final class SiteLogs: Sendable {
    /// Each needs a connection to its device, which allows 64.
    static let appLimit = 48

    /// A log on a device.
    private struct Part: Sendable {
        var source: LogSource
        var node: PlacedNode
        /// The device's clock when it listed the log, and how far that is ahead of this device's. In nanoseconds.
        var listedAt: Int64
        var skew: Int64
        var tail: Int?

        var key: String { "\(node.name) \(source.app) \(source.id)" }
        var label: OutputFrame { OutputFrame(.source, text: "\(source.app) \(node.name)") }
    }

    private let placements: PlacementReader
    private let device: DeviceLogs
    private let query: LogQuery
    private let emit: @Sendable ([OutputFrame]) async throws -> Void
    /// By part: where its next line begins, and its state when it was read to its end.
    private let positions = Mutex<[String: (since: Int64, state: String?)]>([:])
    /// Seconds since 1970.
    private let began = WallClock.nowMilliseconds() / 1_000
    private let told = Mutex<Set<String>>([])

    init(
        _ device: DeviceLogs, _ placements: PlacementReader, _ query: LogQuery,
        emit: @escaping @Sendable ([OutputFrame]) async throws -> Void
    ) {
        self.device = device
        self.placements = placements
        self.query = query
        self.emit = emit
    }

    func send(_ apps: Set<String>) async throws {
        let placement = try await placements.current()
        let homes = Set(apps.compactMap(placement.node))
        // The last lines are mostly those of the present container. Then no other device is needed.
        var (parts, isEnough) = (try await list(apps, on: homes), query.tail != nil)
        var limited: [Part] = []
        if let tail = query.tail { (limited, isEnough) = try await limit(parts, of: apps, to: tail) }
        if !isEnough {
            parts += try await list(apps, on: Set(placement.nodes.map(\.id)).subtracting(homes))
            limited = if let tail = query.tail { try await limit(parts, of: apps, to: tail).parts } else { parts }
        }
        try await merge(limited)
        guard query.follows else { return }
        try await withThrowingDiscardingTaskGroup { group in
            for app in apps { group.addTask { try await self.follow(app, of: apps, from: placement.node(of: app)) } }
        }
    }

    /// Each sentence is said once.
    private func tell(_ kind: OutputFrame.Kind, _ text: String) async throws {
        if told.withLock({ $0.insert(text).inserted }) { try await emit([OutputFrame(kind, text: text)]) }
    }

    private func miss(_ node: PlacedNode, _ error: any Error) async throws {
        try Task.checkCancellation()
        let reason = error is HTTPClientError ? "doesn't answer" : "says \"\("\(error)".prefix(200))\""
        try await tell(
            .missing, "\(node.name) \(reason), so what apps have written there is missing: see `poise nodes`")
    }

    // MARK: Asking devices

    private func list(_ apps: Set<String>, on nodes: Set<NodeID>) async throws -> [Part] {
        let placement = try await placements.current()
        let asked = placement.nodes.filter { nodes.contains($0.id) }
        return try await withThrowingTaskGroup(of: [Part].self) { group in
            for node in asked {
                group.addTask {
                    do { return try await self.list(apps, on: node, placement) } catch {
                        try await self.miss(node, error)
                        return []
                    }
                }
            }
            return try await group.reduce([], +)
        }
    }

    private func list(_ apps: Set<String>, on node: PlacedNode, _ placement: Placement) async throws -> [Part] {
        let before = WallClock.nowMilliseconds()
        let found: LogSources
        if node.id == placement.here {
            found = try await device.sources(of: apps)
        } else {
            let request = ClientRequest("GET", try node.migrator, "/logs/sources?apps=\(apps.joined(separator: ","))")
            found = try await device.docker.client.send(request).successful().decode()
        }
        // A clock counts as right if it has shown a time at which the request was under way.
        let now = min(max(found.now, 0), 1 << 42)
        let skew = now - min(max(now, before), WallClock.nowMilliseconds())
        return found.sources.filter { apps.contains($0.app) && $0.id.allSatisfy(\.isHexDigit) }.map {
            Part(source: $0, node: node, listedAt: now * 1_000_000, skew: skew * 1_000_000)
        }
    }

    private func open(_ part: Part, tail: Int?, follows: Bool = false) async throws -> LogReader {
        let since = positions.withLock { $0[part.key]?.since } ?? query.since
        let query = LogQuery(follows: follows, tail: tail, since: since)
        guard part.node.id != (try await placements.current().here) else {
            return try await device.read(part.source.id, query)
        }
        let path = "/logs/sources/\(part.source.id)?\(query.text)"
        let request = ClientRequest("GET", try part.node.migrator, path, timeout: nil, stall: FrameWriter.stall)
        return LogReader(try await device.docker.client.stream(request).successful().body)
    }

    // MARK: What was written so far

    /// Shares the last lines of each app among its parts.
    ///
    /// - Returns: also whether each app's present container alone has that many.
    private func limit(_ parts: [Part], of apps: Set<String>, to tail: Int) async throws -> (parts: [Part], Bool) {
        var (parts, isEnough) = (parts, true)
        for app in apps {
            var lines: [(time: Int64, part: Int)] = []
            var (counts, hasEnough) = ([Int: Int](), tail == 0)
            for (index, part) in parts.enumerated() where part.source.app == app {
                counts[index] = 0
                guard tail > 0 else { continue }
                let before = lines.count
                do {
                    let reader = try await open(part, tail: tail)
                    while let frames = try await reader.next(), lines.count - before < tail {
                        lines += frames.compactMap(\.time).map { ($0 &- part.skew, index) }
                    }
                } catch { try await miss(part.node, error) }
                if part.source.isCurrent, lines.count - before >= tail { hasEnough = true }
                counts[index] = lines.count - before
                lines = lines.sorted { $0.time < $1.time }.suffix(tail)
            }
            for (index, count) in counts {
                let share = lines.count { $0.part == index }
                // One that is wanted whole may have grown since.
                parts[index].tail = share == count ? tail : share
            }
            isEnough = isEnough && hasEnough
        }
        return (parts, isEnough)
    }

    /// A part that is being merged. It is opened when the others have reached the time of its container's creation.
    private struct Head {
        var part: Part
        var time: Int64
        var reader: LogReader?
        var frames: ArraySlice<OutputFrame> = []
        var last: Int64?
    }

    private func merge(_ parts: [Part]) async throws {
        var heads = parts.sorted { $0.key < $1.key }.map {
            Head(part: $0, time: $0.source.created &* 1_000_000_000 &- $0.skew)
        }
        var (output, shown) = ([OutputFrame](), "")
        while let index = heads.indices.min(by: { heads[$0].time < heads[$1].time }) {
            let part = heads[index].part
            if let frame = heads[index].frames.popFirst() {
                if shown != part.key { output.append(part.label) }
                shown = part.key
                output.append(frame)
            }
            if heads[index].frames.isEmpty || output.count >= 1_000 {
                try await emit(output)
                (output, shown) = ([], "")
            }
            guard try await !advance(&heads[index]) else { continue }
            let since = heads.remove(at: index).last.map { $0 &+ 1 } ?? (part.tail == 0 ? part.listedAt : 0)
            positions.withLock { $0[part.key] = (max(since, query.since), part.source.state) }
        }
        try await emit(output)
    }

    /// Finds the next line. Returns false at the end.
    private func advance(_ head: inout Head) async throws -> Bool {
        do {
            while head.frames.isEmpty {
                if head.reader == nil, head.part.tail != 0 {
                    head.reader = try await open(head.part, tail: head.part.tail)
                }
                guard let frames = try await head.reader?.next() else { return false }
                head.frames = frames[...]
            }
        } catch {
            try await miss(head.part.node, error)
            return false
        }
        guard let time = head.frames.first?.time else { return true }
        (head.time, head.last) = (time &- head.part.skew, max(time, head.last ?? 0))
        return time <= query.until
    }

    // MARK: What is written from now on

    /// Returns when none of all the apps is to run any more.
    private func follow(_ app: String, of all: Set<String>, from first: NodeID?) async throws {
        var before = first
        while true {
            let placement = try await placements.current()
            let (home, place) = (placement.node(of: app), placement.place(of: app, all))
            let isOver = place == nil
            // First the rest from the device that it has left, or what it writes while it stops.
            if let before, before != home || isOver {
                let isStopping = !placement.apps.contains { $0.specification.name == app }
                try await sendNew(of: app, on: before, follows: isStopping)
            }
            guard !isOver else { return }
            before = home
            try await withThrowingTaskGroup(of: Void.self) { group in
                group.addTask {
                    while true {
                        if let home { try await self.sendNew(of: app, on: home, follows: true) }
                        try await Task.sleep(for: .seconds(1))
                    }
                }
                group.addTask {
                    while try await self.placements.current().place(of: app, all) == place {
                        try await Task.sleep(for: .milliseconds(250))
                    }
                }
                defer { group.cancelAll() }
                try await group.next()
            }
        }
    }

    /// - Parameter follows: whether to go on until the app's present container stops.
    private func sendNew(of app: String, on node: NodeID, follows: Bool) async throws {
        let parts = try await list([app], on: [node]).sorted { $0.source.created < $1.source.created }
        for part in parts.filter({ !$0.source.isCurrent }) + parts.filter(\.source.isCurrent) {
            let known = positions.withLock { $0[part.key] }
            guard part.source.state == nil || part.source.state != known?.state else { continue }
            // With a number of lines, what an earlier stay of the app has left on this device is not wanted.
            guard known != nil || query.tail == nil || part.source.isCurrent || part.source.created >= began else {
                continue
            }
            do {
                let reader = try await open(part, tail: nil, follows: follows && part.source.isCurrent)
                while let frames = try await reader.next() {
                    let lines = frames.filter { $0.kind != .notice || known == nil }
                    // In a task of its own: what is sent must be counted, also if the app moves just now.
                    if !lines.isEmpty { try await Task { try await emit([part.label] + lines) }.value }
                    if let last = frames.compactMap(\.time).max() {
                        positions.withLock { $0[part.key] = (last &+ 1, nil) }
                    }
                }
                positions.withLock { $0[part.key] = ($0[part.key]?.since ?? query.since, part.source.state) }
            } catch { try await miss(part.node, error) }
        }
    }
}

extension Placement {
    /// The device with the app's present container, also if it has ended.
    func node(of app: String) -> NodeID? {
        let node = apps.first { $0.specification.name == app }?.node ?? kept?.first { $0.app == app }?.node
        return node == .zero ? nil : node
    }

    /// Changes when the app gets another container; nil if none of all the apps is to run.
    fileprivate func place(of app: String, _ all: Set<String>) -> String? {
        guard apps.contains(where: { all.contains($0.specification.name) }) else { return nil }
        return apps.first { $0.specification.name == app }.map { "\($0.node) \($0.incarnation) \($0.running)" } ?? ""
    }
}
