/// Settings of an app's container. Poise passes most of them on to Docker. Their names in Compose files stand beside them.
public struct ContainerOptions: FieldCodable, Codable, Hashable {
    /// `privileged`
    public var privileged: Bool
    /// `cap_add`, without the prefix `CAP_`
    public var addedCapabilities: [String] = []
    /// `cap_drop`
    public var droppedCapabilities: [String] = []
    /// `security_opt`
    public var security: [String] = []
    /// `sysctls`
    public var kernelSettings: [String: String] = [:]
    /// `ulimits`: name and `SOFT:HARD`
    public var limits: [String: String] = [:]
    /// `extra_hosts`: name and address; `host-gateway` stands for the device that runs the app.
    public var hosts: [String: String] = [:]
    /// `group_add`
    public var groups: [String] = []
    /// `dns`
    public var nameServers: [String] = []
    /// `shm_size` in bytes; 0 for Docker's default.
    public var sharedMemory: Int64 = 0
    /// `stop_signal`; empty for the image's own.
    public var stopSignal = ""
    /// `stop_grace_period` in seconds; 0 for Docker's default.
    public var stopTime: Int64 = 0
    /// `read_only`
    public var readOnly = false
    /// `tty`
    public var terminal = false
    /// `stdin_open`
    public var openInput = false
    /// `init`; nil for no.
    private var hasInit: Bool?
    /// `logging`; nil for the device's own settings.
    public var logging: AppLogging?
    /// The number of `restart: on-failure:2`, and `deploy.restart_policy`; nil for restarts without end. See also ``AppSpecification/runsOnce``.
    public var restartLimits: RestartLimits?
    /// `deploy.mode: global`; nil for other apps.
    public var global: GlobalService?
    /// `networks` and `external_links`; nil for the default network of its project. Docker doesn't get them.
    public var networks: AppNetworks?
    /// Nil for none.
    private var resources: ResourceRequests?
    /// Nil for the defaults.
    private var replicas: ReplicaRules?
    /// True if the file itself says `poise.move: live`. That overrules what Poise knows of harm to its programs.
    public var insistsOnLiveMoves: Bool?

    public var replicaRules: ReplicaRules {
        get { replicas ?? ReplicaRules() }
        set { replicas = newValue == ReplicaRules() ? nil : newValue }
    }

    public var requests: ResourceRequests {
        get { resources ?? ResourceRequests() }
        set { resources = newValue == ResourceRequests() ? nil : newValue }
    }

    /// Whether a small first process ends the zombie processes that the app leaves.
    public var reapsProcesses: Bool {
        get { hasInit ?? false }
        set { hasInit = newValue ? true : nil }
    }

    private static let listLimit = 64

    public static let fields = ByteFields(
        Self.init(
            privileged:addedCapabilities:droppedCapabilities:security:kernelSettings:limits:hosts:groups:nameServers:
            sharedMemory:stopSignal:stopTime:readOnly:terminal:openInput:hasInit:logging:restartLimits:global:
            networks:resources:replicas:insistsOnLiveMoves:),
        .value(\.privileged), .texts(\.addedCapabilities, "capabilities"),
        .texts(\.droppedCapabilities, "capabilities"), .texts(\.security, "security options"),
        .pairs(\.kernelSettings, "kernel settings", limit: listLimit, each: AppSpecification.textLimit),
        .pairs(\.limits, "limits", limit: listLimit, each: 64),
        .pairs(\.hosts, "hosts", limit: AppSpecification.listLimit, each: 255), .texts(\.groups, "groups"),
        .texts(\.nameServers, "name servers"), .value(\.sharedMemory), .text(\.stopSignal, "a signal", limit: 32),
        .value(\.stopTime), .value(\.readOnly), .value(\.terminal), .value(\.openInput),
        ByteField<Self, Bool?>.since(2, .optional(\.hasInit), default: nil),
        ByteField<Self, AppLogging?>.since(3, .optional(\.logging), default: nil),
        ByteField<Self, RestartLimits?>.since(3, .optional(\.restartLimits), default: nil),
        ByteField<Self, GlobalService?>.since(3, .optional(\.global), default: nil),
        ByteField<Self, AppNetworks?>.since(4, .optional(\.networks), default: nil),
        ByteField<Self, ResourceRequests?>.since(5, .optional(\.resources), default: nil),
        ByteField<Self, ReplicaRules?>.since(5, .optional(\.replicas), default: nil),
        ByteField<Self, Bool?>.since(5, .optional(\.insistsOnLiveMoves), default: nil))

    public func validate() throws {
        guard (0...1 << 50).contains(sharedMemory), (0...3_600).contains(stopTime) else {
            throw ByteCodingError.invalid(what: "a container's options", value: "\(sharedMemory) \(stopTime)")
        }
    }
}

extension ContainerOptions {
    /// Docker's defaults.
    public init() { self.init(privileged: false) }

    /// Those that Docker gives to each container, and some that only concern the container itself. With any other a program could
    /// reach the device.
    private static let harmlessCapabilities: Set<String> = [
        "AUDIT_WRITE", "CHOWN", "DAC_OVERRIDE", "FOWNER", "FSETID", "IPC_LOCK", "KILL", "MKNOD", "NET_BIND_SERVICE",
        "NET_RAW", "SETFCAP", "SETGID", "SETPCAP", "SETUID", "SYS_CHROOT",
    ]

    /// Whether an app with these options could take control of the device.
    public var isPowerful: Bool {
        privileged || addedCapabilities.contains { !Self.harmlessCapabilities.contains($0) }
            || security.contains { !$0.hasPrefix("no-new-privileges") }
    }

    /// Takes away all that makes it ``isPowerful``.
    public mutating func dropPower() {
        privileged = false
        addedCapabilities.removeAll { !Self.harmlessCapabilities.contains($0) }
        security.removeAll { !$0.hasPrefix("no-new-privileges") }
    }
}

/// Where Docker sends an app's output.
public struct AppLogging: FieldCodable, Codable, Hashable {
    public static let optionLimit = 32

    /// Empty for that of the device.
    public var driver: String
    /// The values are encrypted in the chain, because they may have a password.
    public var options: [String: String]

    public init(driver: String, options: [String: String] = [:]) {
        self.driver = driver
        self.options = options
    }

    public static let fields = ByteFields(
        Self.init, .text(\.driver, "a logging driver", limit: 255),
        .pairs(\.options, "logging options", limit: optionLimit, each: AppSpecification.valueLimit))
}

/// How often and how soon an app that has ended is started again.
public struct RestartLimits: FieldCodable, Codable, Hashable {
    public static let attemptLimit: Int64 = 1_000_000
    /// Milliseconds.
    public static let timeLimit: Int64 = 86_400_000

    /// Restarts after which the app has failed; 0 for no limit.
    public var attempts: Int64
    /// Milliseconds before each restart; 0 for pauses that grow.
    public var delay: Int64
    /// Milliseconds that the app must run until its restarts are counted anew; 0 for never.
    public var window: Int64

    public init(attempts: Int64 = 0, delay: Int64 = 0, window: Int64 = 0) {
        self.attempts = attempts
        self.delay = delay
        self.window = window
    }

    public static let fields = ByteFields(Self.init, .value(\.attempts), .value(\.delay), .value(\.window))

    public func validate() throws {
        guard (0...Self.attemptLimit).contains(attempts), [delay, window].allSatisfy((0...Self.timeLimit).contains)
        else { throw ByteCodingError.invalid(what: "the limits of restarts", value: "\(attempts) \(delay) \(window)") }
    }
}
