import Runtime
import YAML

/// Reads the other files that a Compose file names with `include` and `extends`, and puts their content in the right places.
struct ComposeImports {
    private static let depthLimit = 10
    private static let mergedKeys = ["services", "volumes", "networks", "secrets", "configs"]

    var section: ComposeSection
    var variables: ComposeVariables
    private var depth = 0

    init(_ section: ComposeSection, _ variables: ComposeVariables) {
        (self.section, self.variables) = (section, variables)
    }

    /// The file's content without `include` and `extends`.
    mutating func resolve(_ root: YAMLNode, in folder: ProjectFolder?) -> YAMLNode {
        guard case .map(var top) = root.content else { return root }
        for entry in top where entry.key == "include" {
            for file in entry.value.text == nil ? section.list(entry.value, "include") : [entry.value] {
                for path in paths(file) { include(path, line: entry.line, folder, &top) }
            }
        }
        top.removeAll { $0.key == "include" }
        if let index = top.firstIndex(where: { $0.key == "services" }),
            case .map(var services) = top[index].value.content
        {
            for place in services.indices { services[place].value = extended(services[place], services, folder, []) }
            top[index].value = YAMLNode(.map(services), line: top[index].value.line)
        }
        return YAMLNode(.map(top), line: root.line)
    }

    /// An entry of `include` is a path, or a map with one or more.
    private mutating func paths(_ entry: YAMLNode) -> [String] {
        guard case .map(let options) = entry.content else {
            return section.text(entry, "an entry of include").map { [$0] } ?? []
        }
        for option in section.settings(entry, "an entry of include") where option.key != "path" {
            section.leaveOut(option, in: ".include.")
        }
        return options.first { $0.key == "path" }.map { section.oneOrMore($0.value, "path") } ?? []
    }

    private mutating func include(
        _ path: String, line: Int, _ folder: ProjectFolder?, _ top: inout [YAMLNode.Entry]
    ) {
        guard case .map(let other)? = read(path, line: line, folder)?.content else { return }
        for entry in other where Self.mergedKeys.contains(entry.key) {
            guard case .map(let new) = entry.value.content else { continue }
            guard let index = top.firstIndex(where: { $0.key == entry.key }),
                case .map(var known) = top[index].value.content
            else {
                top.removeAll { $0.key == entry.key }
                top.append(entry)
                continue
            }
            for more in new {
                if let first = known.first(where: { $0.key == more.key }) {
                    guard first.value != more.value, entry.key == "services" else { continue }
                    section.addError(
                        line, "`\(more.key.prefix(80))` is also in `\(path)`", "give one of them another name")
                } else {
                    known.append(more)
                }
            }
            top[index].value = YAMLNode(.map(known), line: top[index].value.line)
        }
    }

    /// A service together with the one that it extends.
    ///
    /// - Parameter names: of the services that led here.
    private mutating func extended(
        _ service: YAMLNode.Entry, _ services: [YAMLNode.Entry], _ folder: ProjectFolder?, _ names: [String]
    ) -> YAMLNode {
        guard case .map(var own) = service.value.content, let index = own.firstIndex(where: { $0.key == "extends" })
        else { return service.value }
        let extends = own.remove(at: index)
        var (name, path) = (extends.value.text, String?.none)
        if case .map(let options) = extends.value.content {
            name = options.first { $0.key == "service" }?.value.text
            path = options.first { $0.key == "file" }?.value.text
        }
        let node = YAMLNode(.map(own), line: service.value.line)
        guard let name else {
            section.addError(extends.line, "`extends` names no service", "write `extends: {service: NAME}`")
            return node
        }
        var others = services
        if let path {
            guard let root = read(path, line: extends.line, folder), case .map(let top) = root.content,
                case .map(let found)? = top.first(where: { $0.key == "services" })?.value.content
            else { return node }
            others = found
        }
        guard let base = others.first(where: { $0.key == name }), path != nil || !names.contains(name) else {
            let problem =
                names.contains(name) ? "services extend each other" : "there is no service `\(name.prefix(80))`"
            section.addError(extends.line, problem, "name another one under `extends:`")
            return node
        }
        // Services of another file are complete already.
        let complete = path == nil ? extended(base, services, folder, names + [name]) : base.value
        return ComposeMerge.service(complete, node)
    }

    /// Another Compose file. Its relative paths are written out, and errors name the line that names the file.
    private mutating func read(_ path: String, line: Int, _ folder: ProjectFolder?) -> YAMLNode? {
        guard depth < Self.depthLimit else {
            section.addError(line, "files include each other", "remove one of the entries")
            return nil
        }
        let read = section.check(line) { () throws(InputError) -> (YAMLNode?, ProjectFolder) in
            guard let folder else { throw ComposeContext.missingFolder(path) }
            guard let text = try folder.text(of: path) else {
                throw InputError(
                    "the file `\(path)` isn't in the Compose file's folder",
                    "create it, or let Docker write one file: `docker compose config | poise up -`")
            }
            let own = ProjectFolder(path: folder.absolute("\(path)/.."))
            do throws(YAMLProblem) {
                return (
                    try YAMLDocument.parse(Array(text.utf8), limits: YAMLLimits(bytes: ComposeFile.byteLimit)).root, own
                )
            } catch { throw InputError("`\(path)`, line \(error.line): \(error.reason)", "correct it") }
        }
        guard let (found, own) = read, let found else { return nil }
        depth += 1
        defer { depth -= 1 }
        let root = section.replaceVariables(in: found.moved(to: line), &variables)
        return ComposeMerge.withAbsolutePaths(resolve(root, in: own), in: own)
    }
}

extension YAMLNode {
    fileprivate func moved(to line: Int) -> YAMLNode {
        switch content {
        case .scalar: YAMLNode(content, line: line)
        case .list(let entries): YAMLNode(.list(entries.map { $0.moved(to: line) }), line: line)
        case .map(let entries):
            YAMLNode(.map(entries.map { Entry(key: $0.key, line: line, value: $0.value.moved(to: line)) }), line: line)
        }
    }
}
