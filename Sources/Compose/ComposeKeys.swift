import Contracts
import Runtime
import YAML

/// What each key of a service means for the app. A new key is one entry here, and mostly one field of the app.
extension ComposeService {
    typealias Reader = @Sendable (inout ComposeService, YAMLNode.Entry) -> Void
    typealias Field<Value> = any WritableKeyPath<AppSpecification, Value> & Sendable

    static let keys: [String: Reader] = [programKeys, containerKeys, placeKeys].reduce(into: [:]) { all, keys in
        all.merge(keys) { first, _ in first }
    }

    private static let programKeys: [String: Reader] = [
        "build": { $0.leaveOutBuild($1) },
        "command": { $0.app.command = $0.arguments($1.value, $1.key) },
        "configs": { $0.contents($1) },
        "depends_on": { $0.dependencies($1.value) },
        "entrypoint": { $0.app.entrypoint = $0.arguments($1.value, $1.key) },
        "env_file": { $0.environmentFiles($1.value) },
        "environment": { $0.environment($1.value) },
        "healthcheck": { $0.healthCheck($1.value) },
        "hostname": value(\.hostname, AppFields.hostname),
        "image": { $0.app.image = $0.section.value($1.value, $1.key, AppFields.image) ?? "" },
        "init": flag(\.options.reapsProcesses),
        "label_file": { $0.leaveOutLabelFile($1) },
        "labels": { $0.labels($1) },
        "logging": { $0.logging($1.value) },
        "restart": { $0.restart($1.value) },
        "secrets": { $0.contents($1) },
        "stop_grace_period": { $0.stopTime($1) },
        "stop_signal": value(\.options.stopSignal) { text throws(InputError) in text },
        "user": value(\.user, AppFields.user),
        "working_dir": value(\.workingDirectory, AppFields.directory),
    ]

    private static let containerKeys: [String: Reader] = [
        "cap_add": { $0.app.options.addedCapabilities = $0.capabilities($1) },
        "cap_drop": { $0.app.options.droppedCapabilities = $0.capabilities($1) },
        "cpu_shares": number(\.options.requests.cpuShares, in: ResourceRequests.cpuShareRange),
        "cpus": { $0.cpuLimit($1.value) },
        "devices": { $0.devices($1.value) },
        "group_add": texts(\.options.groups),
        "mem_limit": { $0.memoryLimit($1.value) },
        "mem_reservation": { $0.memoryReservation($1.value) },
        "oom_score_adj": number(\.options.requests.oomScore, in: ResourceRequests.oomScoreRange),
        "privileged": flag(\.options.privileged),
        "read_only": flag(\.options.readOnly),
        "security_opt": texts(\.options.security),
        "shm_size": value(\.options.sharedMemory, ComposeQuantities.sharedMemory),
        "stdin_open": flag(\.options.openInput),
        "sysctls": {
            for pair in $0.section.pairs($1.value, $1.key) {
                $0.app.options.kernelSettings[pair.key] = pair.value ?? ""
            }
        },
        "tmpfs": { $0.memoryFolders($1) },
        "tty": flag(\.options.terminal),
        "ulimits": { $0.limits($1.value) },
        "volumes_from": { $0.volumesFrom($1) },
        "volumes": { for entry in $0.section.list($1.value, $1.key) { $0.volume(entry) } },
    ]

    private static let placeKeys: [String: Reader] = [
        "container_name": {
            guard let name = $0.section.text($1.value, $1.key) else { return }
            $0.app.labels[AppSpecification.containerNameLabel] = name
            $0.addAlias(name)
        },
        "deploy": { $0.deploy($1.value) },
        "dns": texts(\.options.nameServers),
        "extra_hosts": { $0.hosts($1.value) },
        "external_links": { $0.externalLinks($1) },
        "links": { $0.links($1) },
        "mac_address": { _, _ in },
        "network_mode": { $0.networkMode($1) },
        "networks": { $0.networks($1.value) },
        "platform": { $0.platform($1.value) },
        "ports": { for entry in $0.section.list($1.value, $1.key) { $0.port(entry) } },
        "profiles": { _, _ in },
        "scale": { $0.readReplicas($1.value) },
    ]

    // MARK: Kinds of keys. An empty value is as good as none.

    private static func set<Value>(
        _ field: Field<Value>, _ read: @escaping @Sendable (inout ComposeSection, YAMLNode.Entry) -> Value?
    ) -> Reader {
        { service, entry in
            guard !entry.value.isNull, entry.value.text != "", let value = read(&service.section, entry) else { return }
            let path: WritableKeyPath<AppSpecification, Value> = field
            service.app[keyPath: path] = value
        }
    }

    private static func flag(_ field: Field<Bool>) -> Reader { set(field) { $0.boolean($1.value, $1.key) } }

    private static func number(_ field: Field<Int>, in range: ClosedRange<Int64>) -> Reader {
        value(field) { text throws(InputError) in
            if let number = Int64(text), range.contains(number) { return Int(number) }
            throw InputError(
                "`\(text.prefix(40))` is out of range",
                "write a whole number from \(range.lowerBound) to \(range.upperBound)")
        }
    }

    /// One text, or several.
    private static func texts(_ field: Field<[String]>) -> Reader { set(field) { $0.oneOrMore($1.value, $1.key) } }

    private static func value<Value>(
        _ field: Field<Value>, _ parse: @escaping @Sendable (String) throws(InputError) -> Value
    ) -> Reader {
        set(field) { $0.value($1.value, $1.key, parse) }
    }

    private static func value<Value>(
        _ field: Field<Value?>, _ parse: @escaping @Sendable (String) throws(InputError) -> Value
    ) -> Reader {
        set(field) { section, entry in section.value(entry.value, entry.key, parse).map(Optional.some) }
    }
}

extension ComposeFile {
    /// For the reference: tables from a key to what is said about it.
    package static var keyTables: [String: [String: String]] {
        [
            "top": Dictionary(uniqueKeysWithValues: ComposeKeys.top.map { ($0, "") }),
            "followed": ComposeService.keys.mapValues { _ in "" },
            "leftOut": ComposeKeys.leftOut, "withoutEffect": ComposeKeys.withoutEffect, "advice": ComposeKeys.advice,
            "usual": ComposeKeys.usualValues.mapValues { $0.joined(separator: ", ") },
        ]
    }
}

/// What is said about a key that is refused.
enum ComposeKeys {
    static let top = ["configs", "name", "networks", "secrets", "services", "version", "volumes"]

    /// - Parameter supported: the keys that are supported in the same place.
    static func remedy(for key: String, supported: some Collection<String>) -> String {
        if let advice = advice[key] { return advice }
        let supported = supported.sorted()
        if let close = supported.first(where: { distance(key, $0) <= 2 }) { return "did you mean `\(close)`?" }
        return supported.isEmpty ? "Poise can't do this" : "supported are \(supported.joined(separator: ", "))"
    }

    fileprivate static let advice: [String: String] = [
        "constraints": "write it under `deploy:`, `placement:`",
        "device_cgroup_rules": "list the devices under `devices:`",
        "devices": "write it directly under the service as `devices:`",
        "gpus": "list the devices under `devices:`",
        "node": "write `deploy: {placement: {constraints: [node.hostname==NAME]}}`, or the label `poise.pin`",
        "pid": "an app sees only its own processes. Run this one with `docker compose up` on its device",
        "placement": "write it under `deploy:`",
        "runtime": "Poise needs its own runtime to move the app. Run this one with `docker compose up` on its device",
    ]

    /// The number of single-character edits between two keys (Levenshtein).
    private static func distance(_ a: String, _ b: String) -> Int {
        let a = Array(a.utf8.prefix(32))
        let b = Array(b.utf8.prefix(32))
        var row = Array(0...b.count)
        for i in 0..<a.count {
            var diagonal = row[0]
            row[0] = i + 1
            for j in 0..<b.count {
                let replaced = diagonal + (a[i] == b[j] ? 0 : 1)
                diagonal = row[j + 1]
                row[j + 1] = min(replaced, row[j] + 1, row[j + 1] + 1)
            }
        }
        return row[b.count]
    }
}
