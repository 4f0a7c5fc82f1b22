extension AppSpecification {
    /// The label with the name of the app's Compose project, as Docker names it.
    public static let projectLabel = "com.docker.compose.project"
    /// The label with `SERVICE.PROJECT`, if that is too long for an app's name.
    public static let fullNameLabel = "poise.name"
    /// The label with the time of the last `poise up --force-recreate`, which makes the app a new version.
    public static let recreationLabel = "poise.recreated"
    /// The label with the Git commit that the project's folder had when `poise up` made this version.
    public static let commitLabel = "poise.commit"
    /// The label with the volumes that the Compose file calls `external`, with commas between them.
    public static let externalVolumesLabel = "poise.external-volumes"
    /// The label with the paths at which the Compose file asks for anonymous volumes, with colons between them. By its
    /// name alone, such a volume can't be told from that of a folder beside the file.
    public static let anonymousVolumesLabel = "poise.anonymous-volumes"
    /// The label with the `container_name` of the Compose file.
    public static let containerNameLabel = "poise.container-name"

    /// The name of the Compose project that the app belongs to. Its apps are named `SERVICE.PROJECT`.
    public var project: String? { labels[Self.projectLabel] }

    /// Volumes that the project doesn't own, so that they stay when it is removed with its volumes.
    public var externalVolumes: [DataName] {
        (labels[Self.externalVolumesLabel] ?? "").split(separator: ",").map {
            DataName(kind: .volume, name: String($0))
        }
    }

    /// The name before it was ``shortened(_:)``. Other apps and commands know the app by both.
    public var fullName: String { labels[Self.fullNameLabel] ?? name }

    /// The app's name in its project.
    public var service: String {
        guard let project, fullName.hasSuffix(".\(project)") else { return fullName }
        return String(fullName.dropLast(project.utf8.count + 1))
    }

    /// `web` for `web-2`, if that is a replica and not a service of its own.
    public var replicatedService: String? {
        let service = service
        guard options.global == nil, let dash = service.lastIndex(of: "-"), UInt(service[dash...].dropFirst()) != nil
        else { return nil }
        return aliases.first { $0 == service[..<dash] }
    }

    /// Names the app after a service of its project.
    public mutating func setName(service: String) {
        let full = project.map { "\(service).\($0)" } ?? service
        name = Self.shortened(full)
        labels[Self.fullNameLabel] = name == full ? nil : full
    }

    /// The name itself, or if it is too long its beginning and ten digits of its hash (FNV-1a).
    public static func shortened(_ name: String) -> String {
        guard name.utf8.count > nameLimit else { return name }
        let hash = name.utf8.reduce(0xCBF2_9CE4_8422_2325) { ($0 ^ UInt64($1)) &* 0x100_0000_01B3 }
        let digits = String((hash ^ hash >> 40) & 0xFF_FFFF_FFFF | 1 << 40, radix: 16).dropFirst()
        var start = Array(name.utf8.prefix(nameLimit - 11))
        while start.last == 0x2E { start.removeLast() }
        return "\(String(decoding: start, as: UTF8.self))-\(digits)"
    }
}

/// A service with one app on each device that may run it. These apps differ only in what ``AppSpecification/instance(on:)`` changes.
public struct GlobalService: FieldCodable, Codable, Hashable {
    /// Its name in its project.
    public var service: String
    /// The name of this app's device; empty for the service as a Compose file has it.
    public var device: String

    public init(service: String, device: String = "") {
        self.service = service
        self.device = device
    }

    public static let fields = ByteFields(
        Self.init, .text(\.service, "a service's name", limit: 255), .text(\.device, "a node's name", limit: 63))
}

extension AppSpecification {
    /// The name that all apps of a global service have in common; of another app, its own. No app can have the former.
    public var familyName: String { options.global.map { "\($0.service).\(project ?? "")/global" } ?? name }

    /// The app of the same global service for a device: `SERVICE-DEVICE`, bound to that device, with volumes of its own.
    ///
    /// - Returns: nil if the app is not of a global service.
    public func instance(on device: String) -> AppSpecification? {
        guard let global = options.global else { return nil }
        var app = self
        app.options.global?.device = device
        app.setName(service: "\(global.service)-\(device)")
        if !global.device.isEmpty { _ = app.constraints.popLast() }
        app.constraints.append(PlacementConstraint(.hostname, device))
        let suffix = global.device.isEmpty ? 0 : global.device.utf8.count + 1
        for index in volumes.indices where volumes[index].kind == .volume {
            let volume = String(decoding: volumes[index].source.utf8.dropLast(suffix), as: UTF8.self)
            app.volumes[index].source = "\(volume).\(device)"
        }
        return app
    }
}
