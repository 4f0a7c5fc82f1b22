import Contracts
import Identity
import MigratorCore
import Runtime
import Transport

/// Lets the devices of a project wait for each other, so that all its writers are paused before any goes on.
///
/// The first device of the chore answers the requests of all at the same time. It keeps nothing on its disk: whoever
/// has missed an answer makes no backup of that moment, which then counts as incomplete.
actor BackupMeetings {
    struct Meeting: Codable, Hashable {
        enum Stage: String, Codable { case copied, ready, paused }

        /// See ``Chore/number`` and ``Chore/devices``.
        var number: UInt64
        var devices: [NodeID]
        var stage: Stage
        /// From the answer at the stage before.
        var moment: BackupMoment?
    }

    /// For how long a request waits. In the last stage, apps stand still for that time.
    private static let timeout = Duration.seconds(3)
    private static let missed = Problem(409, "busy", "not all devices of the project were ready")

    private let placements: PlacementReader
    private let planner: PlannerClient
    private let client: HTTPClient
    private var waiting: [Meeting: [NodeID: (number: Int, answer: CheckedContinuation<BackupMoment?, Never>)]] = [:]
    private var arrivals = 0

    init(placements: PlacementReader, planner: PlannerClient, client: HTTPClient) {
        self.placements = placements
        self.planner = planner
        self.client = client
    }

    nonisolated func add(to remoteRouter: ServiceRouter) {
        remoteRouter.post("backups/meetings") { [self] request, context in
            let meeting: Meeting = try await request.json()
            let sender = try await placements.current().nodes.first { $0.migratorKey == context.client }
            guard let sender, meeting.devices.contains(sender.id) else {
                throw Problem(403, "refused", "the sender is no device of this backup")
            }
            return try Response.json(try await arrive(at: meeting, from: sender.id))
        }
    }

    /// Returns when all devices have come to this stage.
    func attend(_ meeting: Meeting) async throws -> BackupMoment {
        let placement = try await placements.current()
        guard meeting.devices.first != placement.here else {
            return try await arrive(at: meeting, from: placement.here)
        }
        guard let host = placement.nodes.first(where: { $0.id == meeting.devices.first }) else { throw Self.missed }
        let request = ClientRequest("POST", try host.migrator, "/backups/meetings", timeout: Self.timeout + .seconds(1))
        return try await client.send(request, json: meeting).successful().decode()
    }

    private func arrive(at meeting: Meeting, from device: NodeID) async throws -> BackupMoment {
        var moment = meeting.moment ?? BackupMoment(id: "", time: 0, devices: meeting.devices.count)
        if meeting.stage == .ready {
            moment.id = Hex.encode(Entropy.bytes(8))
            moment.time = try await planner.site().time
        }
        arrivals += 1
        let number = arrivals
        let timer = Task {
            try await Task.sleep(for: Self.timeout)
            if waiting[meeting]?[device]?.number == number { withdraw(device, from: meeting) }
        }
        defer { timer.cancel() }
        let answer = await withCheckedContinuation { answer in
            withdraw(device, from: meeting)
            waiting[meeting, default: [:]][device] = (number, answer)
            guard let all = waiting[meeting], meeting.devices.allSatisfy(all.keys.contains) else { return }
            waiting[meeting] = nil
            for guest in all.values { guest.answer.resume(returning: moment) }
        }
        guard let answer else { throw Self.missed }
        return answer
    }

    private func withdraw(_ device: NodeID, from meeting: Meeting) {
        waiting[meeting]?.removeValue(forKey: device)?.answer.resume(returning: nil)
        if waiting[meeting]?.isEmpty == true { waiting[meeting] = nil }
    }
}

/// A snapshot whose pause overlaps with those on the other devices of a project.
final class ProjectSnapshot: SnapshotDestination, @unchecked Sendable {
    /// For how long it waits for the others to copy their files, which takes a while the first time.
    private static let copyTimeout = Duration.seconds(600)
    private static let readyTimeout = Duration.seconds(60)

    let local: LocalSnapshot
    private let chore: Chore
    private let meetings: BackupMeetings
    private let isUnchanged: @Sendable () -> Bool
    private let mayRepeat: Bool
    /// Nil if the pause was not at the same time as the others'.
    private(set) var moment: BackupMoment?

    /// - Parameters:
    ///   - mayRepeat: whether it fails if the others don't pause in time. Otherwise it goes on without them.
    ///   - isUnchanged: whether this is still the device's next backup, with the same other devices.
    init(
        _ local: LocalSnapshot, _ chore: Chore, _ meetings: BackupMeetings, mayRepeat: Bool,
        isUnchanged: @escaping @Sendable () -> Bool
    ) {
        self.local = local
        self.chore = chore
        self.meetings = meetings
        self.mayRepeat = mayRepeat
        self.isUnchanged = isUnchanged
    }

    func precopy() async throws -> Int64 { try await local.precopy() }
    func commit() async throws { try await local.commit() }
    func abandon() async { await local.abandon() }

    func prepare() async throws {
        guard chore.devices != nil, try await wait(at: .copied, for: Self.copyTimeout) != nil else {
            return try await local.prepare()
        }
        _ = try await local.precopy()
        try await local.prepare()
        moment = try await wait(at: .ready, for: Self.readyTimeout)
    }

    func capture() async throws {
        guard moment != nil else { return try await local.capture() }
        async let answer = try? meetings.attend(meeting(at: .paused))
        try await local.capture()
        moment = await answer
        if moment == nil, mayRepeat {
            throw Problem(409, "busy", "the project's other devices have not paused in time")
        }
    }

    private func meeting(at stage: BackupMeetings.Meeting.Stage) -> BackupMeetings.Meeting {
        .init(number: chore.number, devices: chore.devices ?? [], stage: stage, moment: moment)
    }

    /// - Returns: nil if the others have not come in this time.
    private func wait(at stage: BackupMeetings.Meeting.Stage, for time: Duration) async throws -> BackupMoment? {
        let end = ContinuousClock.now + time
        while .now < end {
            guard isUnchanged() else { throw Problem(409, "moved", "the cluster has changed this backup") }
            if let answer = try? await meetings.attend(meeting(at: stage)) { return answer }
            try await Task.sleep(for: .milliseconds(100))
        }
        return nil
    }
}
