import Contracts
import Runtime
import YAML

/// What the services of a Compose file share.
struct ComposeContext {
    /// nil for apps that belong to no project, as from standard input.
    var project: String?
    /// nil if only the file itself is here, as from standard input.
    var folder: ProjectFolder?
    var variables = ComposeVariables()
    /// Services with other profiles only are left out.
    var profiles: Set<String> = []
    /// Numbers of replicas that count instead of the file's, by the service's name in lower case.
    var scales: [String: Int] = [:]
    /// Whether Docker Compose has read the file before.
    var isResolved = false
    /// The declared volumes.
    var volumes: [String: Volume] = [:]
    /// The declared networks, by their keys.
    var networks: [String: AppNetworks.Network] = [:]
    /// Docker's names of those that are `external`.
    var externalNetworks: Set<String> = []
    /// By Docker's name of a network: the address for the ports of its apps that name none.
    var portAddresses: [String: IPv4Address] = [:]
    /// The networks with `driver: macvlan`.
    var localNetworks: [String: LocalNetwork] = [:]
    /// Content of secrets and configs, by `secrets` or `configs` and their name.
    var contents: [String: [String: [UInt8]]] = [:]
    /// The same for the paths of those that are from a file.
    var contentPaths: [String: [String: String]] = [:]

    struct Volume {
        /// As Docker has it.
        var name: String
        var kind = VolumeMount.Kind.volume
        var options: String?
        var isExternal = false
    }

    /// The name of a service in the site.
    func app(_ service: String) -> String {
        AppSpecification.shortened([service.lowercased(), project].compactMap(\.self).joined(separator: "."))
    }

    /// Docker's name for a declared volume, as Compose makes it.
    func volume(_ name: String) -> String { [project, name].compactMap(\.self).joined(separator: "_") }

    func volume(forFolder path: String) -> String { ProjectFolder.volume(for: path, project: project) }

    /// Reads the top-level keys that services refer to.
    mutating func read(_ top: [YAMLNode.Entry], _ section: inout ComposeSection) {
        for entry in top {
            switch entry.key {
            case "volumes":
                for volume in section.map(entry.value, "volumes") { volumes[volume.key] = declared(volume, &section) }
            case "secrets", "configs":
                for source in section.map(entry.value, entry.key) {
                    if let content = content(of: source, in: entry.key, &section) {
                        contents[entry.key, default: [:]][source.key] = content
                    }
                }
            case "networks":
                for network in section.map(entry.value, "networks") { declare(network, &section) }
            default: break
            }
        }
    }

    /// Nil if the file doesn't declare it.
    func network(_ key: String) -> AppNetworks.Network? {
        networks[key] ?? (key == "default" ? AppNetworks(defaultOf: project).joined.first : nil)
    }

    private mutating func declare(_ entry: YAMLNode.Entry, _ section: inout ComposeSection) {
        let shown = "network `\(entry.key.prefix(80))`"
        let settings = section.settings(entry.value, shown)
        localNetworks[entry.key] = LocalNetwork(settings)
        var (name, isExternal, isInternal): (String?, Bool, Bool) = (nil, false, false)
        var portAddress: IPv4Address?
        for option in settings {
            switch option.key {
            case "name": name = section.text(option.value, "the name of \(shown)")
            case "internal": isInternal = section.boolean(option.value, "internal") == true
            // Older files name it here: `external: {name: proxy}`
            case "external" where option.value.text == nil:
                name = section.pairs(option.value, shown).first { $0.key == "name" }?.value ?? name
                isExternal = true
            case "external": isExternal = section.boolean(option.value, "external") == true
            case "driver_opts" where localNetworks[entry.key] == nil:
                let pairs = section.pairs(option.value, option.key)
                let text = pairs.first { $0.key == "com.docker.network.bridge.host_binding_ipv4" }?.value
                portAddress =
                    section.check(option.line) { () throws(InputError) in try ComposePorts.address(text ?? "") } ?? nil
                if text == nil || pairs.count > 1 { section.leaveOut(option, in: ".networks.") }
            case "driver", "driver_opts", "ipam", "enable_ipv6":
                if localNetworks[entry.key] == nil { fallthrough }
            default: section.leaveOut(option, in: ".networks.")
            }
        }
        let network = AppNetworks.Network(
            name: name ?? (isExternal ? entry.key : "\(project ?? "")_\(entry.key)"), isInternal: isInternal)
        if network.name.utf8.count > AppNetworks.nameLimit {
            section.addError(
                entry.line, "the name of \(shown) is too long", "use at most \(AppNetworks.nameLimit) bytes")
        }
        if isExternal { externalNetworks.insert(network.name) }
        networks[entry.key] = network
        portAddresses[network.name] = portAddress
    }

    private func declared(_ entry: YAMLNode.Entry, _ section: inout ComposeSection) -> Volume {
        let shown = "volume `\(entry.key.prefix(80))`"
        var volume = Volume(name: self.volume(entry.key))
        for option in section.settings(entry.value, shown) {
            switch option.key {
            case "name": volume.name = section.text(option.value, "the name of \(shown)") ?? volume.name
            case "external":
                // Older files name it here: `external: {name: photos}`
                if case .map = option.value.content {
                    volume.name = section.pairs(option.value, shown).first { $0.key == "name" }?.value ?? volume.name
                } else if section.boolean(option.value, "external") != true {
                    continue
                } else if volume.name == self.volume(entry.key) {
                    volume.name = entry.key
                }
                volume.isExternal = true
            case "driver" where ["local", nil].contains(option.value.text): break
            case "driver_opts": read(section.pairs(option.value, option.key), of: &volume, option.line, shown, &section)
            default:
                section.addUnsupportedKey(
                    option, supported: ["driver_opts", "external", "labels", "name"], in: ".volumes.")
            }
        }
        return volume
    }

    /// As `mount` has them: a folder of a NAS, of the device itself, or in memory.
    private func read(
        _ options: [ComposeSection.Pair], of volume: inout Volume, _ line: Int, _ shown: String,
        _ section: inout ComposeSection
    ) {
        let values = Dictionary(options.map { ($0.key, $0.value ?? "") }, uniquingKeysWith: { first, _ in first })
        let (type, more) = (values["type"] ?? "", values["o"] ?? "")
        switch type {
        case _ where options.isEmpty: break
        case "nfs", "nfs4", "cifs", "smb3":
            volume.kind = .remote
            volume.options = values.sorted { $0.key < $1.key }.map { "\($0.key)=\($0.value)" }.joined(separator: "\n")
        case "tmpfs": (volume.kind, volume.name, volume.options) = (.tmpfs, "", more.isEmpty ? nil : more)
        case _ where more.split(separator: ",").contains("bind"):
            (volume.kind, volume.name) = (.bind, values["device"] ?? "")
            for option in more.split(separator: ",") where !["bind", "rw"].contains(option) {
                section.addWarning(
                    line, "`\(option.prefix(40))` in `driver_opts` of \(shown) is left out",
                    "the folder is mounted as the service's `volumes:` say")
            }
        default:
            section.addError(
                line, "\(shown) has the type `\(type.prefix(40))`",
                "there are nfs, cifs and tmpfs, and `type: none` with `o: bind` for a folder of the device")
        }
    }

    /// - Parameter kind: `secrets` or `configs`.
    private mutating func content(of source: YAMLNode.Entry, in kind: String, _ section: inout ComposeSection)
        -> [UInt8]?
    {
        let options = section.settings(source.value, "`\(source.key.prefix(80))`")
        guard let option = options.first(where: { ["content", "environment", "file"].contains($0.key) }) else {
            section.addError(
                source.line, "`\(source.key.prefix(80))` has no content",
                "name a file with `file:`, or write the text under `content:`")
            return nil
        }
        for other in options where other.key != option.key { section.leaveOut(other, in: ".\(kind).") }
        guard let text = section.text(option.value, option.key) else { return nil }
        guard option.key == "file" else { return Array((option.key == "content" ? text : variables[text] ?? "").utf8) }
        contentPaths[kind, default: [:]][source.key] = folder?.absolute(text)
        return section.check(option.line) { [folder] () throws(InputError) in
            guard let folder else { throw Self.missingFolder(text) }
            guard let content = try folder.content(of: folder.absolute(text)) else {
                throw InputError("the file `\(text)` doesn't exist", "create it")
            }
            return content
        }
    }

    static func missingFolder(_ path: String) -> InputError {
        InputError(
            "the file `\(path)` can't be read, because only the Compose file was given on standard input",
            "name the Compose file: `poise up FILE`")
    }
}
