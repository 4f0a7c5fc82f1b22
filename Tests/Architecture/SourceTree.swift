import Foundation

/// A file of the repository.
struct SourceFile: CustomStringConvertible {
    /// From the repository's root: `Sources/gossip/Core/GossipMachine.swift`.
    let path: String
    let text: String
    /// Without comments and the texts of literals, line by line as it was.
    let code: String

    init(path: String, text: String) {
        self.path = path
        self.text = text
        code = path.hasSuffix(".swift") ? SwiftCode.strippingCommentsAndLiterals(text) : ""
    }

    var name: String { String(path.split(separator: "/").last ?? "") }
    var description: String { path }

    /// The service whose folder this is in, if any.
    var service: String? {
        let parts = path.split(separator: "/")
        guard parts.count > 2, parts[0] == "Sources", Architecture.services.contains(String(parts[1])) else {
            return nil
        }
        return String(parts[1])
    }

    /// Numbers of the lines in which `pattern` is found, from 1.
    ///
    /// Foundation's expressions search the tree in a second, for which Swift's own need a minute.
    func lines(matching pattern: String, in part: KeyPath<Self, String> = \.code) -> [Int] {
        guard let expression = try? NSRegularExpression(pattern: pattern) else { preconditionFailure(pattern) }
        let text = self[keyPath: part]
        let starts = expression.matches(in: text, range: NSRange(text.startIndex..., in: text)).map(\.range.location)
        let lines = starts.map { start in text.utf16.prefix(start).count { $0 == UInt8(ascii: "\n") } + 1 }
        return Set(lines).sorted()
    }
}

/// The repository as it lies on disk.
enum SourceTree {
    static let root = URL(fileURLWithPath: #filePath).resolvingSymlinksInPath()
        .deletingLastPathComponent().deletingLastPathComponent().deletingLastPathComponent()

    /// Files below `folder` whose names end with `suffix`, in order of their paths.
    static func files(_ folder: String, suffix: String = ".swift") throws -> [SourceFile] {
        let base = root.appendingPathComponent(folder).path
        guard let found = FileManager.default.enumerator(atPath: base) else { return [] }
        return try found.compactMap { $0 as? String }
            .filter { $0.hasSuffix(suffix) && !$0.split(separator: "/").contains { $0.hasPrefix(".") } }
            .sorted()
            .map { path in
                SourceFile(
                    path: "\(folder)/\(path)", text: try String(contentsOfFile: "\(base)/\(path)", encoding: .utf8))
            }
    }
}
