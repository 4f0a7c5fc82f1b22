import Contracts
import Runtime
import TestSupport
import Testing
import YAML

@testable import Compose

/// Tries each key of the Compose Specification's schema, in a file with it and in one without.
@Suite struct ComposeKeysTests {
    /// A key without keys below it. In its path `*` stands for a name, and `[]` for an entry of a list.
    struct Key {
        var path: [String]
        /// A value of its type.
        var value: String

        /// As ``ComposeKeys`` names it.
        var name: String {
            let words = path.filter { $0 != "*" && $0 != "[]" }
            return words[0] == "services"
                ? words.dropFirst().joined(separator: ".") : "." + words.joined(separator: ".")
        }
    }

    enum Fate: Equatable {
        case followed, warned, refused, withoutEffect
        case dropped(String)
    }

    private static let repository = "/" + #filePath.split(separator: "/").dropLast(3).joined(separator: "/")

    private static func file(_ path: String) throws -> [UInt8] {
        try #require(try DurableFile(path: "\(repository)/\(path)").read())
    }

    private static func keys(_ node: YAMLNode, _ path: [String], in schema: YAMLNode) -> [Key] {
        if let reference = node["$ref"]?.text {
            let target = reference.split(separator: "/").dropFirst().reduce(schema as YAMLNode?) { $0?[String($1)] }
            return target.map { keys($0, path, in: schema) } ?? []
        }
        var all = (node["oneOf"]?.items ?? []).flatMap { keys($0, path, in: schema) }
        for entry in node["properties"]?.entries ?? [] {
            let inner = keys(entry.value, path + [entry.key], in: schema)
            all += inner.isEmpty ? [Key(path: path + [entry.key], value: value(for: entry.value, in: schema))] : inner
        }
        for entry in node["patternProperties"]?.entries ?? [] where entry.key != "^x-" {
            all += keys(entry.value, path + ["*"], in: schema)
        }
        return all + (node["items"].map { keys($0, path + ["[]"], in: schema) } ?? [])
    }

    private static func value(for node: YAMLNode, in schema: YAMLNode) -> String {
        if let name = node["$ref"]?.text?.split(separator: "/").last {
            return (schema["$defs"] ?? schema["definitions"])?[String(name)].map { value(for: $0, in: schema) } ?? ""
        }
        if let last = node["oneOf"]?.items.last { return value(for: last, in: schema) }
        if let last = node["enum"]?.items.last?.text { return last }
        let values = ["boolean": "true", "array": "[x]", "object": "{x: y}", "string": "x"]
        return values[node["type"]?.text ?? node["type"]?.items.first?.text ?? ""] ?? "7"
    }

    /// For keys that need more than any value of their type. None is the usual one.
    private static let values: [String: String] = [
        "cgroup": "host", "configs.gid": "7", "configs.source": "two", "configs.uid": "7",
        "depends_on.required": "false",
        "deploy.mode": "global", "deploy.placement.constraints": "[node.hostname==a]",
        "deploy.resources.limits.memory": "1g", "deploy.restart_policy.condition": "on-failure",
        "deploy.restart_policy.delay": "5s", "deploy.restart_policy.window": "5s", "devices.permissions": "r",
        "deploy.update_config.delay": "5s",
        "devices.source": "/dev/b", "devices.target": "/dev/b", "env_file.path": "two.env",
        "env_file.required": "false",
        "environment": "[A=1]", "extends.file": "other.yaml", "extends.service": "job", "extra_hosts": "[a=10.0.0.1]",
        "healthcheck.interval": "5s", "healthcheck.start_interval": "5s", "healthcheck.start_period": "5s",
        "healthcheck.test": "[CMD, b]", "healthcheck.timeout": "5s", "links": "[db]", "mem_limit": "1g",
        "mem_reservation": "1g", "deploy.resources.reservations.memory": "1g",
        "network_mode": "host", "platform": "linux/arm64", "ports.host_ip": "10.0.0.1", "ports.mode": "host",
        "ports.protocol": "udp", "ports.published": "81", "restart": "on-failure:2", "secrets.gid": "7",
        "secrets.source": "two", "secrets.uid": "7", "stop_grace_period": "3m", "tmpfs": "[/x]",
        "volumes.source": "two", "volumes.target": "/x", "volumes.type": "bind", "volumes_from": "[db]",
        "volumes.tmpfs.size": "1g", "volumes.tmpfs.mode": "0700",
        "working_dir": "/x", ".configs.file": "two.env", ".include.path": "more.yaml", ".networks.enable_ipv4": "false",
        ".secrets.file": "two.env", ".volumes.driver_opts": "{type: tmpfs}",
    ]

    /// What else the map with this path has.
    private static let others: [String: [String: String]] = [
        "": [
            "services": "{web: {image: a, volumes: ['one:/one'], secrets: [one], configs: [one], networks: [one]}}",
            "networks": "{one: }",
            "volumes": "{one: , two: }", "secrets": "{one: {file: one.env}, two: {file: two.env}}",
            "configs": "{one: {file: one.env}, two: {file: two.env}}",
        ],
        "services": ["db": "{image: b, user: db, volumes: ['two:/two']}", "job": "{image: c}"],
        "services.*": ["image": "a"], "services.*.configs.[]": ["source": "one"],
        "services.*.secrets.[]": ["source": "one"], "services.*.devices.[]": ["source": "/dev/a"],
        "services.*.env_file.[]": ["path": "one.env"], "services.*.extends": ["service": "db"],
        "services.*.healthcheck": ["test": "[CMD, a]"], "services.*.ports.[]": ["target": "80", "published": "80"],
        "services.*.ulimits.*": ["soft": "1", "hard": "9"],
        "services.*.volumes.[]": ["type": "volume", "source": "one", "target": "/one"],
        "include.[]": ["path": "empty.yaml"], "secrets.*": ["file": "one.env"], "configs.*": ["file": "one.env"],
    ]

    /// A file with the key, or with the maps around it alone.
    private func text(_ key: Key, _ value: String?, depth: Int = 0) -> String {
        let (parent, step) = (key.path[..<depth].joined(separator: "."), key.path[depth])
        let inner = depth + 1 == key.path.count ? value : text(key, value, depth: depth + 1)
        if step == "[]" { return "[\(inner ?? "")]" }
        var entries = Self.others[parent] ?? [:]
        // The key makes a difference only for a file that is missing.
        if key.name == "env_file.required", step == "required" { entries["path"] = "missing.env" }
        let names = ["services": "web", "services.*.depends_on": "db"]
        if let inner { entries[step == "*" ? names[parent] ?? "one" : step] = inner }
        // The first source of a secret counts.
        let first = inner == nil ? "" : step
        let sorted = entries.sorted { ($0.key == first ? "" : $0.key) < ($1.key == first ? "" : $1.key) }
        return "{" + sorted.map { "\($0.key): \($0.value)" }.joined(separator: ", ") + "}"
    }

    private func fate(of key: Key, in folder: TemporaryDirectory) -> Fate {
        func read(_ value: String?) throws(ComposeFileError) -> ComposeFile.Content {
            try ComposeFile(name: "f", bytes: Array(text(key, value).utf8), folder: ProjectFolder(path: folder.path))
                .read()
        }
        let words = key.name.split(separator: ".")
        // The key itself, or one that has it.
        let names = words.indices.map { words[...$0].joined(separator: ".") }
        func isNamed(_ message: String) -> Bool {
            names.contains { message.contains("`\($0)`") } || message.contains("`\(words[words.count - 1])`")
        }
        let content: ComposeFile.Content
        do { content = try read(Self.values[key.name] ?? key.value) } catch {
            return error.errors.contains(where: isNamed) ? .refused : .dropped("the test's file is wrong: \(error)")
        }
        if content.warnings.contains(where: isNamed) { return .warned }
        guard let without = try? read(nil) else {
            return key.name == "env_file.required" ? .followed : .dropped("no file without it")
        }
        if content.apps != without.apps { return .followed }
        let prefix = key.name.hasPrefix(".") ? "." : ""
        return names.contains { ComposeKeys.withoutEffect[prefix + $0] != nil }
            ? .withoutEffect : .dropped("in silence")
    }

    @Test func eachKeyIsFollowedOrNamed() throws {
        let bytes = try Self.file("Tests/Compose/files/specification/compose-spec.json")
        let schema = try #require(try YAMLDocument.parse(bytes, limits: YAMLLimits()).root)
        let keys = Self.keys(schema, [], in: schema)
        let folder = TemporaryDirectory()
        let files = [
            "one.env": "A=1", "two.env": "A=2", "empty.yaml": "{}", "more.yaml": "services: {more: {image: m}}",
            "other.yaml": "services: {db: {image: o, user: other}}",
        ]
        for (name, text) in files { folder.write(Array(text.utf8), name) }
        var fates: [String: Fate] = [:]
        for key in keys {
            fates[key.name] = fate(of: key, in: folder)
            if case .dropped(let why)? = fates[key.name] { Issue.record("`\(key.name)` is dropped: \(why)") }
        }
        let counts = [Fate.followed, .warned, .refused, .withoutEffect].map { fate in fates.values.count { $0 == fate }
        }
        print("\(fates.count) keys; followed, warned of, refused, without effect: \(counts)")
        #expect(fates.count > 250)
        for name in ["logging.driver", "logging.options", "deploy.mode", "deploy.restart_policy.max_attempts"] {
            #expect(fates[name] == .followed, "\(name)")
        }
        #expect(fates[".networks.driver"] == .warned && fates["pid"] == .refused && fates["expose"] == .withoutEffect)
        for name in Array(ComposeKeys.leftOut.keys) + ComposeKeys.withoutEffect.keys + ComposeKeys.usualValues.keys {
            #expect(fates.keys.contains { $0 == name || $0.hasPrefix(name + ".") }, "`\(name)` is no key of the schema")
        }
    }
}

extension YAMLNode {
    fileprivate var entries: [Entry] { if case .map(let entries) = content { entries } else { [] } }
    fileprivate var items: [YAMLNode] { if case .list(let items) = content { items } else { [] } }
    fileprivate subscript(key: String) -> YAMLNode? { entries.first { $0.key == key }?.value }
}
