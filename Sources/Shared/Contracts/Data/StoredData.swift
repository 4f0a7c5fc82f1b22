/// One tree of files on a device: a state of a volume or folder, or of one of an app's volumes without a name.
public struct DataPart: Codable, Hashable, Sendable {
    public var name: DataName
    /// Where a volume without a name is in the app's container.
    public var target: String?
    /// The name of a state that was set aside; nil for the one that an app would get.
    public var aside: String?

    /// In place of ``aside``: what ``DataRequest/Action/receive`` has unpacked.
    public static let received = "received"
    /// The ``target`` of the anonymous volume in which Poise keeps an app's ``AppSpecification/singleFiles``.
    public static let singleFiles = "/.poise-files"

    /// For people.
    public var title: String {
        guard name.kind == .image, let target else { return name.description }
        return target == Self.singleFiles ? "the single files of \(name.name)" : "\(target) of \(name.name)"
    }

    public init(name: DataName, target: String? = nil, aside: String? = nil) {
        self.name = name
        self.target = target
        self.aside = aside
    }

    public init(singleFilesOf app: String) {
        self.init(name: DataName(kind: .image, name: app), target: Self.singleFiles)
    }
}

/// What a device has on its disk of a part.
public struct StoredData: Codable, Hashable, Sendable {
    public var part: DataPart
    /// The app for which it was made, if the device knows that.
    public var app: String?
    public var isEmpty: Bool
    /// Bytes on the disk, and when a file was last changed, in milliseconds since 1970. Nil if they were not measured.
    public var bytes: Int64?
    public var changedAt: Int64?
    /// When it was set aside, and whether the device removes it by itself after a day.
    public var setAsideAt: Int64?
    public var expires: Bool?
    /// Whether it was left behind by a move, so that a newer state has existed elsewhere.
    public var isStale: Bool?

    public init(part: DataPart, app: String? = nil, isEmpty: Bool = false, bytes: Int64? = nil, changedAt: Int64? = nil)
    {
        self.part = part
        self.app = app
        self.isEmpty = isEmpty
        self.bytes = bytes
        self.changedAt = changedAt
    }
}

/// The body of migrator's `POST /data/inventory`.
public struct DataQuery: Codable, Hashable, Sendable {
    /// A device can't tell by itself which folders, and which volumes that Poise has not made, are data of the site.
    public var names: [DataName]
    /// Whether all other data is listed, too, and everything is measured.
    public var isWhole: Bool
    /// Images whose volumes are wanted.
    public var images: [String]
    /// Apps whose writable layers are searched for databases.
    public var layers: [String]?
    /// Data for which ``DataInventory/writers`` are wanted.
    public var written: [DataName]?

    public init(names: [DataName] = [], isWhole: Bool = false, images: [String] = []) {
        self.names = names
        self.isWhole = isWhole
        self.images = images
    }
}

/// The answer to a ``DataQuery``.
public struct DataInventory: Codable, Hashable, Sendable {
    public var stored: [StoredData]
    /// By image, if the device has it: the paths that it declares as volumes.
    public var imageVolumes: [String: [String]]
    /// By app of ``DataQuery/layers``: some paths of databases that lie in no mount.
    public var unmountedDatabases: [String: [String]]?
    /// Of ``DataQuery/written``. Devices with version 0.4 leave it out.
    public var writers: [OtherWriter]?
    /// Of the disk with Docker's data. Devices with version 0.4 leave it out.
    public var freeBytes: Int64?
    /// For one ``DataRequest`` to this device.
    public var ticket: String

    public init(stored: [StoredData], imageVolumes: [String: [String]] = [:], ticket: String = "") {
        self.stored = stored
        self.imageVolumes = imageVolumes
        self.ticket = ticket
    }
}

/// Reads or changes data on a device. From another device it needs the operator's signature.
public struct DataRequest: Codable, Hashable, Sendable {
    public enum Action: String, Codable, Sendable {
        /// Answers with ``DataFrame``s: the parts as they all were at one moment.
        case read
        /// Unpacks the request's body, a tar archive, beside a part.
        case receive
        /// The same with a part of a backup, which the device gets from ``DataRequest/backups``.
        case fetch
        /// Gets the files of an app that are in no volume from such a backup, for its next start.
        case fetchFiles = "fetch-files"
        /// Puts states in place that were received or set aside, and sets aside what is there.
        case exchange
        /// Keeps these states on the disk for the ``DataExchange`` with the ID ``DataRequest/exchange``.
        case prepareExchange = "prepare-exchange"
        case setAside = "set-aside"
        case remove
        /// Answers the ``FolderQuery`` in the request's body with a ``FolderListing``.
        case list
        /// Answers with ``DataFrame``s: the files that a ``FolderQuery`` names.
        case pick
        /// Carries out a ``FolderMerge`` with what was received, and answers with the new ``FolderListing/syncedAt``.
        case merge
    }

    public struct Item: Codable, Hashable, Sendable {
        public var part: DataPart
        /// Its folder in the archive, such as `volumes/shop_data`.
        public var folder: String?
        /// The app that a new volume is made for.
        public var app: String?
        /// For ``Action/fetch``: the backup, and the part's name in its folder there.
        public var entry: String?
        public var leaf: String?
        /// For an exchange: the paths that the backup has left out. The present ones stay.
        public var excluded: [String]?
        /// For ``Action/read``: the path of the one file in the part that is wanted. It must not change meanwhile.
        public var file: String?

        public init(_ part: DataPart, folder: String? = nil, app: String? = nil) {
            self.part = part
            self.folder = folder
            self.app = app
        }
    }

    /// The header fields with the request as JSON and with the signature, both in base 64.
    public static let header = "Poise-Request"
    public static let signatureHeader = "Poise-Signature"

    public var node: NodeID
    public var ticket: String
    public var action: Action
    public var items: [Item]
    public var backups: BackupTarget?
    /// For ``Action/prepareExchange``: its ID, and items as for ``Action/fetchFiles`` that take effect with it.
    public var exchange: UInt64?
    public var files: [Item]?

    public init(node: NodeID, ticket: String, action: Action, items: [Item]) {
        self.node = node
        self.ticket = ticket
        self.action = action
        self.items = items
    }

    /// What the operator signs, for the bytes that are sent.
    public static func signedBytes(_ json: [UInt8]) -> [UInt8] {
        var writer = ByteWriter()
        writer.text("poise/data-request/1")
        writer.raw(json)
        return writer.bytes
    }
}

/// A piece of the answer to ``DataRequest/Action/read``: a byte for its kind, four bytes for its length, and its content.
public struct DataFrame: Hashable, Sendable {
    public enum Kind: UInt8, Sendable {
        /// Bytes of a tar archive. Without any, a sign of life.
        case archive = 1
        /// The archive is complete. Another one may follow.
        case archiveEnd
        /// Of all archives so far only these members count. Each name ends with a zero byte. Further such frames add names.
        case unchanged
        /// The last frame. It has the milliseconds for which apps were paused, as text.
        case end
        /// The last frame. It has the reason.
        case failure
    }

    public static let limit = 4 << 20

    public var kind: Kind
    public var content: [UInt8]

    public init(_ kind: Kind, _ content: [UInt8] = []) {
        self.kind = kind
        self.content = content
    }

    public var bytes: [UInt8] {
        [kind.rawValue] + [24, 16, 8, 0].map { UInt8(truncatingIfNeeded: content.count >> $0) } + content
    }

    /// Removes the first frame from what has arrived; nil if it is not complete yet.
    public static func next(in input: inout [UInt8]) throws(Problem) -> DataFrame? {
        guard input.count >= 5 else { return nil }
        let length = input[1..<5].reduce(0) { $0 << 8 | Int($1) }
        guard let kind = Kind(rawValue: input[0]), length <= limit else {
            throw Problem(502, "invalid-frame", "the device has sent something that is no part of a backup")
        }
        guard input.count >= 5 + length else { return nil }
        defer { input.removeFirst(5 + length) }
        return DataFrame(kind, Array(input[5..<5 + length]))
    }
}
