/// How a device is, beside its load: what the operator should know before it fails. Unknown values are nil.
public struct DeviceCondition: FieldCodable, Codable, Hashable {
    /// The part of the memory that isn't available to new programs, in parts per million.
    public var memoryUsed: Int32?
    /// The used part of the disk with Docker's data, in parts per million.
    public var diskUsed: Int32?
    /// The part of the disk's life that is over, in parts per million.
    public var diskWorn: Int32?
    /// That of the processor, in thousandths of a degree Celsius.
    public var temperature: Int32?
    /// Whether the processor is slowed down, because of heat or of its power supply.
    public var isSlowed: Bool
    /// Whether the power supply is too weak now.
    public var lacksVoltage: Bool
    /// Those of apps here that nobody has renewed in time.
    public var certificates: [AppCertificate]

    public init(
        memoryUsed: Int32? = nil, diskUsed: Int32? = nil, diskWorn: Int32? = nil, temperature: Int32? = nil,
        isSlowed: Bool = false,
        lacksVoltage: Bool = false, certificates: [AppCertificate] = []
    ) {
        self.memoryUsed = memoryUsed
        self.diskUsed = diskUsed
        self.diskWorn = diskWorn
        self.temperature = temperature
        self.isSlowed = isSlowed
        self.lacksVoltage = lacksVoltage
        self.certificates = certificates
    }

    public static let fields = ByteFields(
        Self.init, .optional(\.memoryUsed), .optional(\.diskUsed), .optional(\.diskWorn), .optional(\.temperature),
        .value(\.isSlowed),
        .value(\.lacksVoltage), .list(\.certificates, "certificates that end soon", limit: AppCertificate.limit))
}

/// A TLS certificate with which an app serves.
public struct AppCertificate: FieldCodable, Codable, Hashable {
    /// On one device.
    public static let limit = 64

    public var app: String
    /// Milliseconds since 1970.
    public var end: Int64

    public init(app: String, end: Int64) { (self.app, self.end) = (app, end) }

    public static let fields = ByteFields(Self.init, .appName(\.app), .value(\.end))
}

/// Why a device that works is slow: see docs/decisions/0072-slow-is-not-dead.md.
public struct Slowness: FieldCodable, Codable, Hashable {
    public enum Cause: String, ByteCodable, Codable, Sendable, CaseIterable {
        /// A write was refused, or the disk has stalled for too long. The device sends no further reports.
        case failedDisk = "failed-disk"
        case disk
        case memory
        /// Monitor has sent no sample, so the report repeats the last one.
        case docker
        /// All neighbours answer late.
        case network

        public func encode(to writer: inout ByteWriter) { writer.text(rawValue) }

        public init(from reader: inout ByteReader) throws {
            let name = try reader.text("the cause of slowness", limit: 16)
            guard let cause = Self(rawValue: name) else {
                throw ByteCodingError.invalid(what: "the cause of slowness", value: name)
            }
            self = cause
        }
    }

    /// In the order of their cases. An earlier one often explains the later ones.
    public var causes: [Cause]

    public init(causes: [Cause]) { self.causes = causes }

    public static let fields = ByteFields(
        Self.init, .list(\.causes, "the causes of slowness", limit: Cause.allCases.count))
}
