import Contracts
import Runtime

/// Reads volumes, bind mounts and tmpfs mounts.
package enum ComposeMounts {
    /// An entry of `volumes`, before it is known what its source stands for.
    struct Entry {
        /// Empty for a volume without a name.
        var source: String
        var target: String
        var readOnly = false
        /// Options that are not followed.
        var leftOut: [String] = []

        /// Whether the source is a path and not the name of a volume.
        var hasPath: Bool { [".", "/", "~"].contains(source.first) }
    }

    /// Options for systems other than Poise's, or that make no difference here.
    private static let harmlessOptions: Set<Substring> = [
        "cached", "consistent", "delegated", "private", "rprivate", "z", "Z",
    ]
    private static let leftOutOptions: Set<Substring> = ["nocopy", "rshared", "rslave", "shared", "slave"]

    /// The short form: `data:/var/lib/data`, `/etc/localtime:/etc/localtime:ro`.
    static func parse(_ text: String) throws(InputError) -> Entry {
        let parts = text.split(separator: ":", omittingEmptySubsequences: false).map(String.init)
        if parts.count == 1 { return Entry(source: "", target: text) }
        var entry = Entry(source: parts[0], target: parts[1])
        guard parts.count <= 3, !entry.source.isEmpty else {
            throw InputError("`\(text)` is not a volume", "write NAME:PATH or NAME:PATH:ro")
        }
        for option in parts.count == 3 ? parts[2].split(separator: ",", omittingEmptySubsequences: false) : [] {
            if leftOutOptions.contains(option) { entry.leftOut.append(String(option)) }
            guard ["ro", "rw"].contains(option) || harmlessOptions.union(leftOutOptions).contains(option) else {
                throw InputError("volume `\(text)` has the option `\(option)`", "allowed are ro and rw")
            }
            if option == "ro" { entry.readOnly = true }
        }
        return entry
    }

    /// For a single app, which has no project: a named volume or a path of the node.
    package static func mount(_ text: String) throws(InputError) -> VolumeMount {
        let entry = try parse(text)
        guard !entry.source.isEmpty else {
            throw InputError("volume `\(text)` has no name", "write `some-name:\(text)`")
        }
        return try mount(
            entry.hasPath ? .bind : .volume, source: entry.source, target: entry.target, readOnly: entry.readOnly)
    }

    /// A file system in memory: `/run`, or `/run:exec,size=64m`.
    static func tmpfs(_ text: String) throws(InputError) -> VolumeMount {
        let path = text.prefix { $0 != ":" }
        let options = text.dropFirst(path.count + 1)
        guard options.utf8.count < 256, options.utf8.allSatisfy({ $0 > 0x20 && $0 < 0x7F }) else {
            throw InputError("tmpfs `\(path)` has options that no file system has", "write them as `size=64m,exec`")
        }
        var mount = try mount(.tmpfs, source: "", target: String(path), readOnly: false)
        if !options.isEmpty { mount.options = String(options) }
        return mount
    }

    /// Checks source and target.
    static func mount(
        _ kind: VolumeMount.Kind, source: String, target: String, readOnly: Bool
    ) throws(InputError) -> VolumeMount {
        switch kind {
        case .volume, .remote:
            guard isName(source) else {
                throw InputError(
                    "volume name `\(source)` is not allowed",
                    "allowed are 1 to 200 letters, digits, `-`, `_` and `.`, beginning with a letter or digit")
            }
        case .bind:
            guard isPath(source) else {
                throw InputError(
                    "bind mount source `\(source)` is not an absolute path",
                    "write a path that exists on every node, or use a named volume"
                )
            }
        case .tmpfs:
            guard source.isEmpty else {
                throw InputError("tmpfs has the source `\(source)`", "remove `source`; a tmpfs has only a target")
            }
        }
        // Docker accepts a slash at the end.
        let target = target.count > 1 && target.hasSuffix("/") ? String(target.dropLast()) : target
        guard isPath(target), target != "/" else {
            throw InputError(
                "mount target `\(target)` is not a path in the container",
                "write an absolute path without `..`, such as /data")
        }
        // The site knows a folder by its path, so each has one spelling.
        let source = kind == .bind ? "/" + source.split(separator: "/").joined(separator: "/") : source
        return VolumeMount(kind: kind, source: source, target: target, readOnly: readOnly)
    }

    private static func isName(_ text: String) -> Bool {
        let utf8 = Array(text.utf8)
        guard (1...200).contains(utf8.count) else { return false }
        return utf8[0].isLetterOrDigit && utf8.allSatisfy { $0.isLetterOrDigit || "-._".utf8.contains($0) }
    }

    /// Whether a path that doesn't exist, or can't be looked at, is probably that of a file: `nginx.conf`, but not `conf.d`.
    package static func seemsFile(_ path: String) -> Bool {
        let parts = (path.split(separator: "/").last ?? "").split(separator: ".", omittingEmptySubsequences: false)
        return parts.count > 1 && !parts[0].isEmpty && (2...10).contains(parts[parts.count - 1].utf8.count)
    }

    static func isPath(_ text: String) -> Bool {
        text.hasPrefix("/") && text.utf8.count <= AppSpecification.textLimit
            && !text.split(separator: "/").contains { $0 == ".." || $0 == "." }
    }
}
