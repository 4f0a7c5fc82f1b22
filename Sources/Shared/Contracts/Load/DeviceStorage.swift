/// What migrator knows of the apps on a device, mostly of their files.
/// Every change is news, so the figures change in steps.
public struct DeviceStorage: FieldCodable, Codable, Hashable {
    /// Of the apps here that have been measured, sorted by name.
    public var sizes: [AppSize]
    /// The file systems with apps' data that are nearly full, sorted by path.
    public var fullDisks: [DiskUsage]
    /// Whether a comparison has found a change of a file that the kernel didn't report.
    public var hasMissedChange: Bool
    /// Folders with new files that no app gets, because their app has moved away. Sorted.
    public var strayFolders: [String]
    /// The mount points of disks with apps' data that are not mounted. Sorted.
    public var missingDisks: [String]
    /// Of the states of data that stay until the operator removes them. Nil while they are small. Since format 5.
    public var setAsideMegabytes: UInt32?
    /// The apps here in which a move would end a command or reset a connection, sorted; nil for none. Since format 6.
    public var engagedApps: [String]?

    public init(
        sizes: [AppSize] = [], fullDisks: [DiskUsage] = [], hasMissedChange: Bool = false, strayFolders: [String] = [],
        missingDisks: [String] = [], setAsideMegabytes: UInt32? = nil, engagedApps: [String]? = nil
    ) {
        self.sizes = sizes
        self.fullDisks = fullDisks
        self.hasMissedChange = hasMissedChange
        self.strayFolders = strayFolders
        self.missingDisks = missingDisks
        self.setAsideMegabytes = setAsideMegabytes
        self.engagedApps = engagedApps
    }

    public static let fields = ByteFields(
        Self.init, .list(\.sizes, "the sizes of apps", limit: AppSize.limit),
        .list(\.fullDisks, "the full disks", limit: DiskUsage.limit), .value(\.hasMissedChange),
        .texts(\.strayFolders, "the stray folders", limit: DiskUsage.limit, each: DiskUsage.pathLimit),
        .texts(\.missingDisks, "the missing disks", limit: DiskUsage.limit, each: DiskUsage.pathLimit),
        ByteField<Self, UInt32?>.since(5, .optional(\.setAsideMegabytes), default: nil),
        ByteField<Self, [String]?>.since(
            6, .someTexts(\.engagedApps, "the engaged apps", limit: AppSize.limit, each: AppSpecification.nameLimit),
            default: nil))
}

/// The size of the files that move with an app.
public struct AppSize: FieldCodable, Codable, Hashable {
    /// In one report.
    public static let limit = LoadMatrix.appLimit

    public var app: String
    /// Millions of bytes. Data that several apps share counts for one of them.
    public var megabytes: UInt32

    public init(app: String, megabytes: UInt32) {
        self.app = app
        self.megabytes = megabytes
    }

    public static let fields = ByteFields(Self.init, .appName(\.app), .value(\.megabytes))
}

/// How full a file system is.
public struct DiskUsage: FieldCodable, Codable, Hashable {
    /// In one report.
    public static let limit = 8
    /// Bytes of ``path`` at most.
    public static let pathLimit = 255
    /// From this percentage on, a disk is nearly full.
    public static let fullPercent: UInt8 = 90

    /// A folder of the device on this file system.
    public var path: String
    /// The used part, as `df` shows it.
    public var percent: UInt8

    public init(path: String, percent: UInt8) {
        self.path = path
        self.percent = percent
    }

    public static let fields = ByteFields(
        Self.init, .text(\.path, "a disk's path", limit: pathLimit), .value(\.percent))
}
