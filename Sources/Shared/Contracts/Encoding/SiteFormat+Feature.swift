extension SiteFormat {
    /// A rule or a field that a cluster has from some format on. Blocks of earlier formats replay without it.
    public struct Feature: Sendable {
        /// The format that has added it.
        public let format: UInt32

        fileprivate init(since format: UInt32) { self.format = format }
    }
}

/// All features. No other code compares a format with a number.
extension SiteFormat.Feature {
    // MARK: Format 2

    /// The path of a device file may contain a colon.
    public static let colonsInPaths = Self(since: 2)
    /// The transactions ``Viewer`` and ``Notices``.
    public static let viewers = Self(since: 2)
    /// An order of a browser or program is void if the same block has revoked its key before.
    public static let revocationsInBlock = Self(since: 2)
    /// Each failed move excludes its target for longer than the one before.
    public static let moveBackOff = Self(since: 2)
    /// The only member of a cluster is never absent.
    public static let loneMember = Self(since: 2)
    /// An app that was placed again keeps the reason.
    public static let startReasons = Self(since: 2)

    // MARK: Format 3

    /// The format stays for some blocks after a change of the members.
    public static let raiseDelay = Self(since: 3)
    /// The operator has other numbers for orders than browsers and programs have.
    public static let orderSeries = Self(since: 3)
    /// ``SiteParameters/quietInterval``, the committee, calls, and the time of each report.
    public static let quietClusters = Self(since: 3)
    /// ``Facts/dataFolders`` and ``Facts/networkFolders``.
    public static let dataFolders = Self(since: 3)
    /// The chain records where each piece of data is, and an app starts only there.
    public static let dataRecords = Self(since: 3)
    /// Apps that share data or a network move together.
    public static let groups = Self(since: 3)
    /// An app keeps its container when it ends, is restarted, or gets a setting that Docker doesn't see.
    public static let keptContainers = Self(since: 3)
    /// A stopped or ended app that is submitted again waits for its dependencies.
    public static let dependencies = Self(since: 3)
    /// A health check without a command of its own, which uses that of the image.
    public static let imageHealthChecks = Self(since: 3)
    /// A service with one app on each device.
    public static let globalServices = Self(since: 3)
    /// The receipt of a failed start decides where the app is tried next.
    public static let startFailures = Self(since: 3)
    /// The chain records why an app has lost its memory.
    public static let memoryLosses = Self(since: 3)
    /// An app that can't move live leaves a device by a restart, and its failed moves are counted.
    public static let movesByRestart = Self(since: 3)
    /// A drain runs as many moves at once as memory and network allow.
    public static let parallelDrains = Self(since: 3)
    /// The balancer tells the declared demand of an app from a measured one.
    public static let guessedDemand = Self(since: 3)
    /// The chain notes since when a standby is overdue.
    public static let lateStandbys = Self(since: 3)
    /// Backups, jobs, updates of images and rollouts.
    public static let chores = Self(since: 3)
    /// The chain keeps the version that an update has replaced.
    public static let rollbacks = Self(since: 3)

    // MARK: Format 4

    /// The sentences in the state say "cluster", "standby" and "restarted".
    public static let plainWording = Self(since: 4)
    /// A neighbour tells the chain that a called device is only slow.
    public static let delayCalls = Self(since: 4)
    /// A recovery can be signed by a later operator key than the founding one.
    public static let endorsements = Self(since: 4)
    /// ``SiteParameters/isolation``, ``SiteParameters/encryption``, and the devices' keys for WireGuard.
    public static let isolation = Self(since: 4)
    /// The outgoing connections of an app use the virtual IP, with ports of its own.
    public static let sourcePorts = Self(since: 4)
    /// The balancer weighs the bytes and the pause of a move, within ``SiteParameters/moveBudget``.
    public static let moveCosts = Self(since: 4)
    /// The balancer ignores load that has not lasted.
    public static let bursts = Self(since: 4)
    /// `poise.protect: always`.
    public static let synchronousStandbys = Self(since: 4)
    /// A group shares its standbys, none is begun on a full disk, and a device can give one up.
    public static let standbyChoice = Self(since: 4)
    /// A move prefers the standby, keeps it current, and leaves a standby on its source.
    public static let standbysInMoves = Self(since: 4)
    /// A failover or a return records the writes that it has lost.
    public static let lostWrites = Self(since: 4)
    /// A project is backed up together, apps wait for their backups, and failed chores are repeated.
    public static let projectBackups = Self(since: 4)
    /// The chain keeps several versions of an app, with the data of its dependencies.
    public static let versionHistory = Self(since: 4)
    /// A rollout waits for the moves to a device, and passes over a device that leaves.
    public static let rolloutWaits = Self(since: 4)

    // MARK: Format 5

    /// Of the apps that share data, the one with the newest standby leads their failover.
    public static let newestStandbyLeads = Self(since: 5)
    /// A standby whose disk is nearly full, or that can't keep up, is replaced by one on another device.
    public static let standbyReplacement = Self(since: 5)
    /// ``ImageDigests/volumes``.
    public static let imageVolumesDigest = Self(since: 5)
    /// ``DeviceStorage/setAsideMegabytes``.
    public static let setAsideSize = Self(since: 5)
    /// A field raises the format of an encoding also if it lies within a field that format 1 lacks.
    public static let nestedFields = Self(since: 5)
    /// ``DataTransfer``, and the rule that a device leaves only after its data.
    public static let transfers = Self(since: 5)
    /// Each receipt of an app's own device can tell of its anonymous volumes, so also that of a job which has ended.
    public static let lateImageVolumes = Self(since: 5)
    /// Data keeps its standby while its app doesn't run: see ``RestingData``.
    public static let restingStandbys = Self(since: 5)
    /// The update of an app that doesn't run keeps the earlier version, too.
    public static let restingVersions = Self(since: 5)
    /// An update that waits for another device also waits while the app's own is silent.
    public static let updatesOutlastSilence = Self(since: 5)
    /// A move doesn't expire at once if its target reports the app's container. If a move fails after the app
    /// may have run there, the loss of those writes is recorded.
    public static let lateArrivals = Self(since: 5)
    /// ``HostFigures``, ``ResourceRequests``, the remembered needs of apps, and the strategy `headroom`.
    public static let needs = Self(since: 5)
    /// An app can be moved while it keeps crashing, or is pending.
    public static let movesOfFailingApps = Self(since: 5)
    /// The replicas of a service are updated in turn: see ``ReplicaRules``.
    public static let rollingUpdates = Self(since: 5)
    /// The source of a move needs no room for a copy of the app's memory.
    public static let streamedMemory = Self(since: 5)
    /// An app's reason and a receipt's ``Receipt/cause`` are codes, and no rule reads their text.
    public static let reasonCodes = Self(since: 5)
    /// A removal with volumes leaves those that the Compose file calls `external`.
    public static let externalVolumes = Self(since: 5)
    /// Each device's `poise up` keeps the ``AppSpecification/commitLabel`` of an app that hasn't changed.
    public static let commitLabels = Self(since: 5)
    /// ``Attachments``: an app follows its hardware, and can have addresses in several local networks.
    public static let attachments = Self(since: 5)

    // MARK: Format 6

    /// ``Genesis/format``.
    public static let formatInGenesis = Self(since: 6)
    /// The failure of an update takes back no data that may have been written since.
    public static let keptWrites = Self(since: 6)
    /// A running app moves only between kernels with the same ``Facts/addressBits``.
    public static let addressBits = Self(since: 6)
    /// ``AppSpecification/sealed``.
    public static let sealedSettings = Self(since: 6)
    /// Apps wait for the data of a device that is dismissed, or left out of a recovery.
    public static let lostDataIsAwaited = Self(since: 6)
    /// ``PortMapping/address``.
    public static let portAddresses = Self(since: 6)
    /// While the site encrypts, a device without WireGuard gets no new apps.
    public static let appsStayInTunnel = Self(since: 6)
    /// ``DataDeletion``, and the rule that a volume stays that of the project which has made it.
    public static let deletions = Self(since: 6)
    /// ``DeviceStorage/engagedApps``.
    public static let engagedApps = Self(since: 6)
    /// ``AppSpecification/source``.
    public static let projectSources = Self(since: 6)
    /// ``Placement/showsClients``.
    public static let clientAddresses = Self(since: 6)
    /// The ``ProjectTree``, and ``AppFile/isPacked``.
    public static let projectPaths = Self(since: 6)
    /// Apps without the label `poise.protect` get a standby, and a move confirms no write before its arrival.
    public static let defaultProtection = Self(since: 6)
    /// ``Placement/fenceSession``, and the rules on which apps stay down with their device.
    public static let fencing = Self(since: 6)
    /// ``ImageDigests/architectures``, and standbys of files on devices of another kind.
    public static let platforms = Self(since: 6)
    /// The chain notes the restarts of devices that no shutdown has announced.
    public static let outages = Self(since: 6)
    /// ``Order/Action/removeTogether(apps:)``.
    public static let jointRemovals = Self(since: 6)
}
