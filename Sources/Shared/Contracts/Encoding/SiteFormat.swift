/// What a site speaks: which fields its apps, reports and states can have. There is one number for all of them.
///
/// A new field is one entry in its type's list of fields: ``ByteField/since(_:_:default:)``. Each value is written in the oldest format that can
/// hold it, so what an earlier version has signed or hashed keeps its bytes. Those of later formats begin with a tag.
///
/// Every device reports the newest format that it reads. The chain raises the site's format once all members read a later one. Until then no
/// order with newer fields is accepted, so devices can be updated one after the other, and go back.
public enum SiteFormat {
    /// That of the first release.
    public static let first: UInt32 = 1
    /// The newest that this version reads and writes.
    public static let newest: UInt32 = 6

    /// A rule or a field that a site has from some format on. Blocks of earlier formats replay without it.
    public enum Feature: Sendable {
        /// Of the apps that share data, the one with the newest standby leads their failover.
        case newestStandbyLeads
        /// A standby whose disk is nearly full, or that can't keep up, is replaced by one on another device.
        case standbyReplacement
        /// ``ImageDigests/volumes``.
        case imageVolumesDigest
        /// ``DeviceStorage/setAsideMegabytes``.
        case setAsideSize
        /// A field raises the format of an encoding also if it lies within a field that format 1 lacks.
        case nestedFields
        /// ``DataTransfer``, and the rule that a device leaves only after its data.
        case transfers
        /// Each receipt of an app's own device can tell of its anonymous volumes, so also that of a job which has ended.
        case lateImageVolumes
        /// Data keeps its standby while its app doesn't run: see ``RestingData``.
        case restingStandbys
        /// The update of an app that doesn't run keeps the earlier version, too.
        case restingVersions
        /// An update that waits for another device also waits while the app's own is silent.
        case updatesOutlastSilence
        /// A move doesn't expire at once if its target reports the app's container. If a move fails after the app
        /// may have run there, the loss of those writes is recorded.
        case lateArrivals
        /// ``HostFigures``, ``ResourceRequests``, the remembered needs of apps, and the strategy `headroom`.
        case needs
        /// An app can be moved while it keeps crashing, or is pending.
        case movesOfFailingApps
        /// The replicas of a service are updated in turn: see ``ReplicaRules``.
        case rollingUpdates
        /// The source of a move needs no room for a copy of the app's memory.
        case streamedMemory
        /// An app's reason and a receipt's ``Receipt/cause`` are codes, and no rule reads their text.
        case reasonCodes
        /// A removal with volumes leaves those that the Compose file calls `external`.
        case externalVolumes
        /// Each device's `poise up` keeps the ``AppSpecification/commitLabel`` of an app that hasn't changed.
        case commitLabels
        /// ``Attachments``: an app follows its hardware, and can have addresses in several local networks.
        case attachments
        /// The failure of an update takes back no data that may have been written since.
        case keptWrites
        /// A running app moves only between kernels with the same ``Facts/addressBits``.
        case addressBits
        /// ``AppSpecification/sealed``.
        case sealedSettings
        /// Apps wait for the data of a device that is dismissed, or left out of a recovery.
        case lostDataIsAwaited
        /// ``PortMapping/address``.
        case portAddresses
        /// While the site encrypts, a device without WireGuard gets no new apps.
        case appsStayInTunnel
        /// ``DataDeletion``, and the rule that a volume stays that of the project which has made it.
        case deletions

        public var format: UInt32 {
            switch self {
            case .newestStandbyLeads, .standbyReplacement, .imageVolumesDigest, .setAsideSize, .nestedFields: 5
            case .transfers, .lateImageVolumes, .restingStandbys, .restingVersions: 5
            case .updatesOutlastSilence, .lateArrivals, .needs, .movesOfFailingApps, .rollingUpdates: 5
            case .streamedMemory, .reasonCodes, .externalVolumes, .commitLabels, .attachments: 5
            case .addressBits, .deletions: 6
            case .keptWrites, .sealedSettings, .lostDataIsAwaited: 6
            case .portAddresses, .appsStayInTunnel: 6
            }
        }
    }

    /// The tag in front of later formats than the first.
    static let tag = "poise/format/"
    /// The label in ``Facts/labels`` with the newest format that a device reads. Devices of the first release lack it.
    public static let label = "poise.format"
}
