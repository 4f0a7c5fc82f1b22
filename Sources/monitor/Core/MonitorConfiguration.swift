/// What the owner of the device has configured.
public struct MonitorConfiguration: Hashable, Sendable {
    /// Milliseconds from one sample to the next.
    public var interval: Int64
    /// Thousandths of a core; nil for what Docker reports.
    public var cpuMillicores: Int?
    /// Nil for what Docker reports.
    public var ramBytes: Int?
    public var diskBytesPerSecond: Int
    public var networkBytesPerSecond: Int
    /// For apps' constraints.
    public var labels: [String: String]
    /// What apps may use of this device, in ascending order, each once.
    public var paths: [String]
    /// What lies below them moves with its apps. In ascending order, each once.
    public var dataFolders: [String]
    /// Whether apps may use the device's own network.
    public var hostNetwork: Bool
    /// Whether running apps may move here.
    public var acceptsMoves: Bool

    public init(
        interval: Int64 = 500, cpuMillicores: Int? = nil, ramBytes: Int? = nil, diskBytesPerSecond: Int = 50_000_000,
        networkBytesPerSecond: Int = 125_000_000, labels: [String: String] = [:], paths: [String] = [],
        dataFolders: [String] = [], hostNetwork: Bool = false, acceptsMoves: Bool = true
    ) {
        self.interval = interval
        self.cpuMillicores = cpuMillicores
        self.ramBytes = ramBytes
        self.diskBytesPerSecond = diskBytesPerSecond
        self.networkBytesPerSecond = networkBytesPerSecond
        self.labels = labels
        self.paths = paths
        self.dataFolders = dataFolders
        self.hostNetwork = hostNetwork
        self.acceptsMoves = acceptsMoves
    }
}
