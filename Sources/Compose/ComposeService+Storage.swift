import Contracts
import Runtime
import YAML

/// Volumes, folders and files.
extension ComposeService {
    mutating func memoryFolders(_ entry: YAMLNode.Entry) {
        for text in section.oneOrMore(entry.value, entry.key) {
            section.check(entry.line) { () throws(InputError) in try ComposeMounts.tmpfs(text) }.map {
                add($0, entry.line)
            }
        }
    }

    mutating func contents(_ entry: YAMLNode.Entry) {
        for one in section.list(entry.value, entry.key) { content(one, of: entry.key) }
    }

    /// `db` or `db:ro`
    mutating func volumesFrom(_ entry: YAMLNode.Entry) {
        for text in section.texts(entry.value, entry.key) {
            let parts = text.split(separator: ":").map(String.init)
            guard parts.first != "container", let name = parts.first else {
                section.addError(
                    entry.line, "`\(text.prefix(80))` is no service of this file", "name a service of this file")
                continue
            }
            volumeSources.append(VolumeSource(app: context.app(name), isReadOnly: parts.last == "ro"))
        }
    }

    private mutating func add(_ mount: VolumeMount, _ line: Int) {
        if app.volumes.contains(where: { $0.target == mount.target }) {
            section.addError(line, "two mounts have the path `\(mount.target)`", "keep one of them")
        }
        app.volumes.append(mount)
    }

    mutating func volume(_ node: YAMLNode) {
        if case .map = node.content { return longVolume(node) }
        guard let entry = section.value(node, "an entry of volumes", ComposeMounts.parse) else { return }
        for option in entry.leftOut {
            let path = option == "nocopy" ? "volumes.volume.nocopy" : "volumes.bind.propagation"
            section.addWarning(node.line, "`\(option)` of a volume is left out", ComposeKeys.leftOut[path] ?? "")
        }
        mount(entry, node.line)
    }

    private mutating func mount(_ entry: ComposeMounts.Entry, _ line: Int) {
        if entry.hasPath { return mountPath(entry, line) }
        var entry = entry
        if entry.source.isEmpty {
            entry.source = context.volume(forFolder: "\(app.service)/\(entry.target)")
            unnamedVolumes.insert(entry.source)
            let label = AppSpecification.anonymousVolumesLabel
            app.labels[label] = (app.labels[label].map { $0 + ":" } ?? "") + entry.target
        } else if let volume = context.volumes[entry.source] {
            entry.source = volume.name
            return add(volume.kind, entry, line, options: volume.options)
        } else {
            section.addError(
                line, "volume `\(entry.source)` is not declared",
                "add `\(entry.source):` under the top-level `volumes:`")
        }
        add(.volume, entry, line)
    }

    private mutating func add(
        _ kind: VolumeMount.Kind, _ entry: ComposeMounts.Entry, _ line: Int, options: String? = nil
    ) {
        var mount = section.check(line) { () throws(InputError) in
            try ComposeMounts.mount(kind, source: entry.source, target: entry.target, readOnly: entry.readOnly)
        }
        mount?.options = options
        if let mount { add(mount, line) }
    }

    /// A path beside the Compose file is noted, because the cluster must get its files. Any other is one of the node.
    private mutating func mountPath(_ entry: ComposeMounts.Entry, _ line: Int) {
        var entry = entry
        if entry.source.first == "~" {
            entry.source = (context.variables["HOME"] ?? "/root") + entry.source.dropFirst()
        }
        let isRelative = entry.source.first == "."
        // Owners allow `/srv/media`, also if the file has `/srv/media/`.
        while entry.source.count > 1, entry.source.hasSuffix("/") { entry.source.removeLast() }
        guard let folder = context.folder else {
            guard isRelative else { return add(.bind, entry, line) }
            guard !entry.readOnly, !ComposeMounts.seemsFile(entry.source) else {
                let error = ComposeContext.missingFolder(entry.source)
                return section.addError(line, error.problem, error.remedy)
            }
            let shown = entry.source
            entry.source = context.volume(forFolder: entry.source)
            section.addWarning(
                line, "the app begins without the files in `\(shown)`",
                "to send them, name the Compose file: `poise up FILE`")
            return add(.volume, entry, line)
        }
        let path = folder.absolute(entry.source)
        if isRelative || folder.contains(path) { projectPaths.insert(path) }
        entry.source = path
        add(.bind, entry, line)
    }

    private mutating func longVolume(_ node: YAMLNode) {
        var kind = "volume"
        var entry = ComposeMounts.Entry(source: "", target: "")
        var memoryOptions: [String] = []
        for option in section.settings(node, "an entry of volumes") {
            switch option.key {
            case "type": kind = section.text(option.value, "type") ?? ""
            case "source": entry.source = section.text(option.value, "source") ?? ""
            case "target": entry.target = section.text(option.value, "target") ?? ""
            case "read_only": entry.readOnly = section.boolean(option.value, "read_only") ?? false
            case "tmpfs": memoryOptions = tmpfsOptions(option.value)
            case "volume":
                for part in section.settings(option.value, "volume") {
                    guard part.key == "subpath" else {
                        section.leaveOut(part, in: "volumes.volume.")
                        continue
                    }
                    section.addError(
                        part.line, "`subpath` of a volume is not supported", "give this folder a volume of its own")
                }
            case "bind": section.leaveOutAll(of: option, in: "volumes.")
            default:
                section.addUnsupportedKey(option, supported: ["type", "source", "target", "read_only"], in: "volumes.")
            }
        }
        if kind != "tmpfs", !memoryOptions.isEmpty {
            section.addWarning(node.line, "`volumes.tmpfs` is left out", "it is for `type: tmpfs`")
        }
        switch kind {
        case "bind":
            // Docker takes `data` for a relative path here.
            if !entry.hasPath { entry.source = "./" + entry.source }
            mountPath(entry, node.line)
        case "volume": mount(entry, node.line)
        case "tmpfs":
            add(.tmpfs, entry, node.line, options: memoryOptions.isEmpty ? nil : memoryOptions.joined(separator: ","))
        default:
            section.addError(
                node.line, "volume type `\(kind.prefix(40))` is unknown", "allowed are volume, bind and tmpfs")
        }
    }

    /// A secret or config: a file with a content that the top level names.
    private mutating func content(_ node: YAMLNode, of kind: String) {
        var (source, target, mode) = ("", "", 0o444)
        var (owner, group): (UInt32, UInt32) = (0, 0)
        if case .map = node.content {
            for option in section.settings(node, "an entry of \(kind)") {
                let text = section.text(option.value, option.key) ?? ""
                switch option.key {
                case "source": source = text
                case "target": target = text
                case "mode" where ComposeQuantities.mode(text) != nil: mode = ComposeQuantities.mode(text) ?? mode
                case "uid" where UInt32(text) != nil: owner = UInt32(text) ?? 0
                case "gid" where UInt32(text) != nil: group = UInt32(text) ?? 0
                case "mode", "uid", "gid":
                    section.addWarning(option.line, "`\(kind).\(option.key)` is left out", "write a number")
                default: section.addUnsupportedKey(option, supported: ["source", "target", "mode"], in: "\(kind).")
                }
            }
        } else {
            source = section.text(node, "an entry of \(kind)") ?? ""
        }
        guard let content = context.contents[kind]?[source] else {
            return section.addError(
                node.line, "`\(source.prefix(80))` is not declared",
                "add `\(source.prefix(80)):` under the top-level `\(kind):`")
        }
        if target.isEmpty { target = source }
        if !target.hasPrefix("/") { target = (kind == "secrets" ? "/run/secrets/" : "/") + target }
        let file = AppFile(path: target, content: content, mode: UInt16(mode & 0o7777), owner: owner, group: group)
        app.files.append(file)
        contentPaths[target] = context.contentPaths[kind]?[source]
    }
}
