import Contracts

/// Something that an app needs of the device that it gets.
///
/// Strategies, submissions and explanations all ask here, so that they agree. A new rule is a new case: its check and its explanation are in
/// ``refusal(by:_:)``, and ``all(of:)`` says which apps need it. A running app stays where it is, even if its device's labels or paths change.
enum PlacementNeed: Hashable {
    case constraint(PlacementConstraint)
    case path(String)
    /// A path that POISE_DATA doesn't allow.
    case device(String)
    /// The device's own network.
    case hostNetwork
    case localNetwork(LocalAddress)
    /// It comes and goes, so it is not among ``all(of:)``: a standby doesn't need it. See `SiteState+Hardware`.
    case hardware(String)
    /// A running app goes on using what it has found in the processor that it was started on.
    case features(ProcessorFeatures)
    /// A folder that comes with the app must be data there, too.
    case dataFolder(String)
    case networkFolder(String, source: String)
    /// A folder that only this device has.
    case tie(String, node: String)
    /// This device has other data under the name of what comes with the app.
    case noOtherData(DataName, node: String)
    /// With `poise.protect: always`, the kernel must report each change of this data.
    case changeEvents(DataName)
    /// Those that its image exists for.
    case architectures([String])

    /// What an app with this specification needs wherever it runs.
    static func all(of app: AppSpecification) -> [Self] {
        let devices = app.devices.map(\.source)
        let paths: [Self] = app.hostPaths.map { devices.contains($0) ? .device($0) : .path($0) }
        let ownNetwork: [Self] = app.network == .host || app.localAddress != nil ? [.hostNetwork] : []
        let changes = app.isSynchronous ? app.data.map(Self.changeEvents) : []
        let networks = app.localAddresses.map(Self.localNetwork)
        let platforms = app.imageDigests?.architectures.map { [Self.architectures($0)] } ?? []
        return app.constraints.map(Self.constraint) + platforms + paths + ownNetwork + networks + changes
    }

    /// What must be plugged in for a start. Docker starts a privileged container without a node that keeps its path.
    static func hardware(of app: AppSpecification) -> [String] {
        app.devices.filter { !app.options.privileged || $0.source != $0.target || Attachments.isStable($0.source) }
            .map(\.source)
    }

    var isHardware: Bool { if case .hardware = self { true } else { false } }

    /// Why a device doesn't have it, a sentence that begins with "it" or "its"; nil if it does.
    ///
    /// - Parameter name: the device's in the site.
    func refusal(by name: String, _ facts: Facts) -> String? {
        switch self {
        case .constraint(let constraint): return constraint.refusal(by: name, facts)
        case .path(let path): return facts.allows(path) ? nil : Self.device(path).refusal(by: name, facts)
        case .device(let path):
            guard Facts.forbidden([path], allowed: facts.paths) != nil else { return nil }
            return path == "/"
                ? "it gives apps no control over the device (POISE_PATHS=/)"
                : "it doesn't let apps use \(path) (POISE_PATHS)"
        case .architectures(let names):
            guard !ImageDigests.architectures(runBy: facts.architecture).contains(where: names.contains) else {
                return nil
            }
            return "it is \(facts.architecture), and the image is only for \(names.joined(separator: ", "))"
        case .hostNetwork: return facts.hostNetwork ? nil : "it doesn't let apps use its network (POISE_HOST_NETWORK)"
        case .localNetwork(let address):
            guard facts.attachments?.reaches(address) == false else { return nil }
            let parent = address.parent.map { ", and no \($0) without an address" } ?? ""
            return "it has no Ethernet interface with an address in \(address.network)\(parent)"
        case .hardware(let path): return facts.lacks(hardware: path) ? "it has no \(path)" : nil
        case .dataFolder(let path): return facts.isData(path) ? nil : "it keeps no data in \(path) (POISE_DATA)"
        case .networkFolder(let path, let source):
            return facts.networkSource(of: path) == source ? nil : "it has not mounted \(source) at \(path)"
        case .tie(let path, let node):
            return name == node ? nil : "it lacks the app's data in \(path), which can't leave \(node) (POISE_DATA)"
        case .noOtherData(let data, let node): return name == node ? "it has other data with the name \(data)" : nil
        case .changeEvents(let data):
            return data.kind == .volume || facts.isData(data.name) ? facts.obstacle(toWatching: data) : nil
        case .features(let needed):
            guard !needed.isSubset(of: facts.features) else { return nil }
            let names = needed.subtracting(facts.features).names
            let more = names.count > 4 ? " and \(names.count - 4) more features" : ""
            return
                "its CPU lacks \(names.prefix(4).joined(separator: ", "))\(more), which the app may use since its start"
        }
    }
}

extension Facts {
    fileprivate func obstacle(toWatching data: DataName) -> String? {
        // The first versions that have the system call cachestat, and that allow it.
        for (program, version, first) in [("Linux", kernel, [6, 5]), ("Docker", engineVersion, [25])] {
            let parts = version.utf8.split { !(UInt8(ascii: "0")...UInt8(ascii: "9")).contains($0) }
            let numbers = parts.compactMap { Int(String(decoding: $0, as: UTF8.self)) }
            guard !numbers.isEmpty, numbers.lexicographicallyPrecedes(first) else { continue }
            return "it has \(program) \(version), and not \(first.map(String.init).joined(separator: ".")) or newer"
        }
        return DataFileSystems(of: self).unwatchableType(of: data).map {
            "it keeps \(data.kind == .volume ? "volumes" : data.name) on \($0), and not on ext4, XFS or Btrfs"
        }
    }
}

extension PlacementConstraint {
    fileprivate func refusal(by name: String, _ facts: Facts) -> String? {
        let found: String? =
            switch attribute {
            case .hostname: name
            case .architecture: facts.architecture
            case .label(let key): facts.labels[key]
            }
        // By bytes: which strings Swift considers equal depends on its version of Unicode.
        let hasValue = found.map { $0.utf8.elementsEqual(value.utf8) } ?? false
        guard hasValue != isEqual else { return nil }
        let expected = isEqual ? ", not \(Self.shown(value))" : ""
        switch attribute {
        case .hostname: return "its name is \(Self.shown(name))\(expected)"
        case .architecture: return "it is \(Self.shown(facts.architecture))\(expected)"
        case .label(let key):
            return found.map { "its label \(key) is \(Self.shown($0))\(expected)" } ?? "it has no label \(key)"
        }
    }

    private static func shown(_ value: String) -> String {
        let plain = String(value.prefix(40).map { $0.isNewline ? " " : $0 })
        return plain.isEmpty ? "empty" : plain
    }
}

/// What two devices must have in common to restore each other's checkpoints.
struct CheckpointFormat: Hashable {
    private let architecture: String
    private let pageSize: Int
    /// A process has its stack and its libraries at the top of the address space. 0 before ``SiteFormat/Feature/addressBits``.
    private let addressBits: Int
    /// Whether the processor signs return addresses. It would refuse those that another one has left unsigned.
    private let signsAddresses: Bool

    /// Nil for a device that can't make checkpoints: it takes part in no move of a running app.
    init?(_ facts: Facts, in format: UInt32 = SiteFormat.newest) {
        guard facts.checkpoints else { return nil }
        architecture = facts.architecture
        pageSize = facts.pageSize
        addressBits = SiteFormat.supports(.addressBits, in: format) ? facts.addressBits : 0
        signsAddresses = ProcessorFeatures(["paca"]).isSubset(of: facts.features)
    }

    /// Why a device can't restore what another one has saved; nil if it can.
    static func refusal(by target: Facts, of source: Facts, in format: UInt32 = SiteFormat.newest) -> String? {
        guard let here = Self(target, in: format) else {
            return "it can't restore running apps (run poise doctor there)"
        }
        guard let there = Self(source, in: format) else {
            return "the app's device can't checkpoint running apps (run poise doctor there, or use poise.move: cold)"
        }
        guard here != there else { return nil }
        if here.architecture != there.architecture { return "it is \(here.architecture), not \(there.architecture)" }
        guard here.pageSize == there.pageSize else {
            return "its kernel has memory pages of \(here.pageSize >> 10) KiB, not \(there.pageSize >> 10) KiB"
        }
        guard here.addressBits == there.addressBits else {
            return "its kernel has addresses of \(here.addressBits) bits, not \(there.addressBits) bits"
        }
        return
            "its CPU \(here.signsAddresses ? "signs" : "doesn't sign") return addresses, unlike that of the app's device"
    }
}
