import Contracts

/// Why an app is in its phase. From format 5 on the state holds its codes, so no hash and no rule depends on wording.
///
/// Earlier formats hold the sentence. To reword one, keep ``Code/wording`` for them and add the new text beside it.
package struct AppReason: Equatable, Sendable {
    package enum Code: String, CaseIterable, Sendable {
        /// Text from elsewhere, such as an error of Docker.
        case quote
        case updating, updateFailed, startedTooLate, mayHaveChangedData, notUpdated, restarting, notRunYet
        case silent, dataOnSilentDevice, notReported, crashedWhileDrained, returned, returnedWithoutWrites
        case awaitsVolumes, awaitsWrites, awaitsSocketWrites, awaitsNewestWrites
        case awaitsWithoutRestart, awaitsShutDownDevice, awaitsPower
        case awaitsLayer, awaitsUnfenced, awaitsServices, endedWithDevice
        case deviceLeft, deviceLost, deviceDismissed, deviceReplaced, deviceVotedTwice
        case dataElsewhere, dataReplaced, moveExpired, movesOnlyWith, lostHardware
        case startedAfterFailure, restarted, tookOver, tookOverWithSocket, failedOver
        case movedWithNetwork, movedForBalance, movedForMemory, movedByHand, movedForShutdown, movedForDrain
        case movedForLeave, movedForData, movedForHardware, movedBack
    }

    struct Clause: FieldCodable, Equatable {
        var code: Code
        /// One for each `%` of its wording.
        var details: [String]

        static let fields = ByteFields(
            Self.init, .name(\.code, "the code of a reason"),
            .texts(\.details, "the details of a reason", limit: 4, each: AppReason.textLimit))
    }

    static let textLimit = 4_096
    static let clauseLimit = 16
    static let none = quote("")

    private var clauses: [Clause]

    package init(_ code: Code, _ details: String...) { clauses = [Clause(code: code, details: details)] }

    package static func quote(_ text: String) -> Self { Self(.quote, text) }

    static func + (first: Self, second: Self) -> Self {
        var both = first
        both.clauses = Array((first.clauses + second.clauses).prefix(clauseLimit))
        return both
    }

    static func += (first: inout Self, second: Self) { first = first + second }

    var text: String {
        if let quotation { return quotation }
        return clauses.map { clause in
            let parts = clause.code.wording.split(separator: "%", omittingEmptySubsequences: false)
            return zip(parts, clause.details + [""]).map { String($0) + $1 }.joined()
        }.joined()
    }

    var isEmpty: Bool { self == .none }

    /// Of its first clause.
    var code: Code { clauses[0].code }

    /// What follows its first clause.
    var rest: String { String(text.dropFirst(Self(coded: [clauses[0]]).text.count)) }

    /// Nil if it has codes.
    var quotation: String? { clauses.count == 1 && code == .quote ? clauses[0].details.first : nil }

    /// Empty for a quotation, which is stored as in format 1.
    var coded: [Clause] { quotation == nil ? clauses : [] }

    /// - Precondition: there is a clause.
    init(coded: [Clause]) { clauses = coded }

    /// Finds the codes that rules ask for in a sentence of formats 1 to 4.
    init(released text: String) {
        let failure = Self(.updateFailed)
        let afterDevice = Self(.returned, "").text
        if let code = [Code.updating, .notRunYet].first(where: { $0.wording == text }) {
            self.init(code)
        } else if text.hasPrefix(failure.text) {
            self = failure + .quote(String(text.dropFirst(failure.text.count)))
        } else if text.hasSuffix(afterDevice) {
            self.init(.returned, String(text.dropLast(afterDevice.count)))
        } else {
            self = .quote(text)
        }
    }
}

extension AppReason.Code {
    package var wording: String {
        switch self {
        case .quote: "%"
        case .updating: AppStatus.reasonOfUpdate
        case .updateFailed: "the update failed, and the earlier version is back: "
        case .startedTooLate: "it has not started within an hour"
        case .mayHaveChangedData: ". It may have changed the data of %: %"
        case .notUpdated: "it was not updated, because % %"
        case .restarting: "is being restarted"
        case .notRunYet: "it has not run yet"
        case .silent: "% is silent"
        case .dataOnSilentDevice: "the device with its data was silent"
        case .notReported: "% no longer reports it"
        case .crashedWhileDrained: "it kept crashing on %, which gives up its apps"
        case .returned: "% was silent, and the app has gone on there"
        case .returnedWithoutWrites: Self.returned.wording + ", without what it has written on % meanwhile"
        case .awaitsVolumes: "waits for %, which has its volumes"
        case .awaitsWrites: "waits for %, which has writes that no standby has"
        case .awaitsSocketWrites: "waits for %, because its standby may lack writes that were confirmed through %"
        case .awaitsWithoutRestart: "waits for %, because its restart policy is no"
        case .awaitsLayer: "waits for %, which has its database % in the container"
        case .awaitsUnfenced: "waits for %, which may still run it"
        case .awaitsServices: "waits a moment for %, whose services restart"
        case .endedWithDevice: "% fell silent, and it has no restart policy"
        case .awaitsShutDownDevice: "waits up to % minutes for %, which was shut down"
        case .awaitsPower: "waits up to % minutes for %, which stopped together with other devices"
        case .awaitsNewestWrites: "waits up to % for %, which has its newest writes"
        case .deviceLeft: "% has left"
        case .deviceLost: "% was lost"
        case .deviceDismissed: "% was dismissed"
        case .deviceReplaced: "% gets a new card"
        case .deviceVotedTwice: "% has voted twice"
        case .dataElsewhere: "% is on % now"
        case .dataReplaced: "its data was replaced"
        case .lostHardware: "it has ended on %, which no longer has its hardware"
        case .moveExpired: "the move to % took too long"
        case .movesOnlyWith: "it moves only with %: "
        case .startedAfterFailure: "started after a failed attempt"
        case .restarted: "restarted: "
        case .tookOver: ": the app went on from its standby, with all confirmed writes"
        case .tookOverWithSocket: ": the app went on from its standby, and may lack writes that it confirmed through %"
        case .failedOver: ": the app failed over to a snapshot that was % s old"
        case .movedWithNetwork: "moved from % after %, whose network it uses"
        case .movedForBalance: "moved from % to balance the load"
        case .movedForMemory: "moved from %, which was short of memory"
        case .movedByHand: "moved from % by hand"
        case .movedForShutdown: "moved from %, which shuts down"
        case .movedForDrain: "moved from %, which is drained"
        case .movedForLeave: "moved from %, which leaves the cluster"
        case .movedForData: "moved from %, because its data is needed here"
        case .movedForHardware: "moved from %, because its hardware is here now"
        case .movedBack: "back from %"
        }
    }
}

extension AppRecord {
    /// For people.
    public var reason: String { why.text }

    /// The two fields that store ``why``.
    var quotedReason: String {
        get { why.quotation ?? "" }
        set { why = .quote(newValue) }
    }

    var codedReason: [AppReason.Clause] {
        get { why.coded }
        set { if !newValue.isEmpty { why = AppReason(coded: newValue) } }
    }
}

extension Receipt {
    /// Those of formats 1 to 4 have only their text.
    var releasedCause: Cause? {
        if reason.hasSuffix(Self.fullDisk) { return .fullDisk }
        if reason == SynchronousStandby.outdated { return .outdatedStandby }
        return outcome == .failed && condition != nil && !reason.hasPrefix("it ") ? .stoppedFromOutside : nil
    }
}

extension SiteState {
    /// An app's reason as rules read it.
    func why(_ app: AppRecord) -> AppReason { supports(.reasonCodes) ? app.why : AppReason(released: app.reason) }

    /// A receipt's cause as rules read it.
    func has(_ cause: Receipt.Cause, _ receipt: Receipt) -> Bool {
        (supports(.reasonCodes) ? receipt.cause : receipt.releasedCause) == cause
    }

    /// Call it when a change is complete. Formats 1 to 4 then get their sentences.
    mutating func storeReasons() {
        guard !supports(.reasonCodes) else { return }
        for app in apps.values where app.why.quotation == nil { apps[app.name]?.why = .quote(app.reason) }
    }

    /// Call it when the site has got format 5.
    mutating func codeReasons() {
        for app in apps.values where !app.why.isEmpty { apps[app.name]?.why = AppReason(released: app.reason) }
    }
}
