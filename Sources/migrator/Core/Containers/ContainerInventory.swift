/// The app containers on this device, as Docker last listed them.
struct ContainerInventory: Sendable {
    /// Milliseconds between two listings when nothing happens.
    private static let interval: Int64 = 10_000
    private static let retryInterval: Int64 = 1_000

    private var byApp: [String: [AppContainer]]?
    /// Apps whose last operation ended without Docker saying how their containers are.
    private(set) var outdated: Set<String> = []
    /// Apps whose operations ended since the last listing began. It may show them as they were before.
    private var changed: Set<String> = []
    private var listing: UInt64 = 0
    private var isListing = false
    private var isDue = false
    private var nextListing: Int64 = 0

    /// Whether Docker has listed the containers at all.
    var isKnown: Bool { byApp != nil }
    var apps: [String] { (byApp ?? [:]).keys.sorted() }
    var all: [AppContainer] { (byApp ?? [:]).values.flatMap { $0 } }

    func containers(of app: String) -> [AppContainer] { byApp?[app] ?? [] }
    /// Without those that were set aside.
    func active(_ app: String) -> [AppContainer] { containers(of: app).filter { !$0.isSetAside } }
    /// Apps with a new version that runs beside the earlier one.
    var onTrial: Set<String> { Set(all.filter(\.isOnTrial).map(\.app)) }
    func isOutdated(_ app: String) -> Bool { outdated.contains(app) }

    /// Has the containers listed at the end of this step.
    mutating func requestListing() { isDue = true }

    /// - Returns: the number of the listing that is to begin now, if any.
    mutating func startListing(_ now: Int64) -> UInt64? {
        guard !isListing, isDue || now >= nextListing else { return nil }
        listing += 1
        isListing = true
        isDue = false
        changed = []
        nextListing = now + Self.interval
        return listing
    }

    var wakeTime: Int64? { isListing ? nil : nextListing }

    /// - Parameter busy: apps with a running operation. They keep the containers they had; the operation's end shows them.
    /// - Returns: whether the listing succeeded and was expected.
    mutating func update(_ number: UInt64, _ found: [AppContainer]?, busy: Set<String>, now: Int64) -> Bool {
        guard isListing, number == listing else { return false }
        isListing = false
        guard let found else {
            nextListing = min(nextListing, now + Self.retryInterval)
            return false
        }
        var new = Dictionary(grouping: found, by: \.app)
        for app in changed.union(busy) { new[app] = byApp?[app] }
        if !changed.subtracting(busy).isEmpty { isDue = true }
        outdated.formIntersection(changed.union(busy))
        byApp = new
        return true
    }

    /// - Parameter found: an app's containers after an operation; nil if Docker didn't answer.
    mutating func update(_ app: String, _ found: [AppContainer]?) {
        changed.insert(app)
        if let found {
            byApp?[app] = found
            outdated.remove(app)
        } else {
            outdated.insert(app)
            isDue = true
        }
    }
}
