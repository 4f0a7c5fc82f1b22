import Contracts
import Runtime
import YAML

/// Reads the values of one section of a Compose file, a service or the top level, and collects their errors.
///
/// In all functions `what` names the value in errors.
struct ComposeSection {
    /// The key of the service; nil at the top level.
    var service: String?
    var errors: ComposeErrors

    mutating func addError(_ line: Int, _ problem: String, _ remedy: String) {
        errors.add(InputError(problem, remedy), line: line, service: service)
    }

    mutating func addWarning(_ line: Int, _ problem: String, _ remedy: String) {
        errors.add(warning: InputError(problem, remedy), line: line, service: service)
    }

    /// The document with the values of all variables.
    mutating func replaceVariables(in node: YAMLNode, _ variables: inout ComposeVariables) -> YAMLNode {
        switch node.content {
        case .scalar(let text, let quoted):
            guard text.utf8.contains(0x24) else { return node }
            do throws(InputError) {
                // An empty value is still one.
                let new = try variables.replace(in: text)
                return YAMLNode(.scalar(new, quoted: quoted || new.isEmpty), line: node.line)
            } catch {
                addError(node.line, error.problem, error.remedy)
                return YAMLNode(.scalar("", quoted: true), line: node.line)
            }
        case .list(let entries):
            return YAMLNode(.list(entries.map { replaceVariables(in: $0, &variables) }), line: node.line)
        case .map(let entries):
            var entries = entries
            for index in entries.indices {
                entries[index].value = replaceVariables(in: entries[index].value, &variables)
            }
            return YAMLNode(.map(entries), line: node.line)
        }
    }

    /// Refuses a key, unless it is known as one that can be left out.
    ///
    /// - Parameter parent: the keys above it, as `deploy.`.
    mutating func addUnsupportedKey(
        _ entry: YAMLNode.Entry, supported: some Collection<String>, in parent: String = ""
    ) {
        let path = parent + entry.key
        guard ComposeKeys.leftOut[path] ?? ComposeKeys.withoutEffect[path] == nil else {
            return leaveOut(entry, in: parent)
        }
        addError(
            entry.line, "unsupported key `\(parent.drop { $0 == "." })\(entry.key.prefix(80))`",
            ComposeKeys.remedy(for: entry.key, supported: supported))
    }

    /// The result of `body`, or nil if it throws.
    @discardableResult
    mutating func check<T>(_ line: Int, _ body: () throws(InputError) -> T) -> T? {
        do {
            return try body()
        } catch {
            errors.add(error, line: line, service: service)
            return nil
        }
    }

    /// A single value that `parse` understands.
    mutating func value<T>(_ node: YAMLNode, _ what: String, _ parse: (String) throws(InputError) -> T) -> T? {
        guard let text = text(node, what) else { return nil }
        return check(node.line) { () throws(InputError) in try parse(text) }
    }

    /// A single value as text.
    mutating func text(_ node: YAMLNode, _ what: String) -> String? {
        guard let text = node.text else {
            addError(node.line, "\(what) is \(node.kind)", "write a single value")
            return nil
        }
        guard text.utf8.count <= AppSpecification.textLimit else {
            addError(
                node.line, "\(what) has \(text.utf8.count) bytes", "at most \(AppSpecification.textLimit) are allowed")
            return nil
        }
        guard !text.utf8.contains(0) else {
            addError(node.line, "\(what) contains a NUL character", "remove it")
            return nil
        }
        return text
    }

    mutating func texts(_ node: YAMLNode, _ what: String) -> [String] {
        list(node, what).compactMap { text($0, "an entry of \(what)") }
    }

    /// A list of texts, or a single one.
    mutating func oneOrMore(_ node: YAMLNode, _ what: String) -> [String] {
        node.text == nil ? texts(node, what) : text(node, what).map { [$0] } ?? []
    }

    mutating func list(_ node: YAMLNode, _ what: String) -> [YAMLNode] {
        if node.isNull { return [] }
        guard case .list(let entries) = node.content else {
            addError(node.line, "\(what) is \(node.kind)", "write a list")
            return []
        }
        return limited(entries, node, what)
    }

    private mutating func limited<T>(_ entries: [T], _ node: YAMLNode, _ what: String) -> [T] {
        guard entries.count > AppSpecification.listLimit else { return entries }
        addError(
            node.line, "\(what) has \(entries.count) entries", "at most \(AppSpecification.listLimit) are allowed")
        return []
    }

    /// The entries of a map whose keys are settings, without extensions (`x-…`), which are for other programs.
    mutating func settings(_ node: YAMLNode, _ what: String) -> [YAMLNode.Entry] {
        map(node, what).filter { !$0.key.hasPrefix("x-") }
    }

    /// The entries of a map whose keys are names.
    mutating func map(_ node: YAMLNode, _ what: String) -> [YAMLNode.Entry] {
        if node.isNull { return [] }
        guard case .map(let entries) = node.content else {
            addError(node.line, "\(what) is \(node.kind)", "write a map of `key: value`")
            return []
        }
        return entries
    }

    mutating func boolean(_ node: YAMLNode, _ what: String) -> Bool? {
        switch node.text?.lowercased() {
        case "true", "yes", "on": return true
        case "false", "no", "off": return false
        default:
            addError(node.line, "\(what) is neither true nor false", "write true or false")
            return nil
        }
    }

    struct Pair {
        var key: String
        /// nil if there is only a key.
        var value: String?
        var line: Int
    }

    /// A map `KEY: value` or a list of `KEY=value`, as for environment and labels.
    mutating func pairs(_ node: YAMLNode, _ what: String) -> [Pair] {
        var pairs: [Pair] = []
        if case .list = node.content {
            for entry in list(node, what) {
                guard let text = text(entry, "an entry of \(what)") else { continue }
                let parts = text.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false).map(String.init)
                pairs.append(Pair(key: parts[0], value: parts.count == 2 ? parts[1] : nil, line: entry.line))
            }
        } else {
            for entry in map(node, what) {
                let value = entry.value.isNull ? nil : text(entry.value, "`\(entry.key)` of \(what)")
                if value != nil || entry.value.isNull {
                    pairs.append(Pair(key: entry.key, value: value, line: entry.line))
                }
            }
        }
        var keys: Set<String> = []
        return limited(pairs, node, what).filter { pair in
            if pair.key.isEmpty { addError(pair.line, "\(what) has an entry without a key", "write NAME=VALUE") }
            let isNew = keys.insert(pair.key).inserted
            if !isNew { addError(pair.line, "`\(pair.key)` appears twice in \(what)", "keep one of them") }
            return isNew && !pair.key.isEmpty
        }
    }
}
