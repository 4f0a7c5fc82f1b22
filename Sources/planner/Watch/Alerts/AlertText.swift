import PlannerCore

/// A message as people read it.
struct AlertText: Sendable, Equatable {
    /// Lines of one message at most. If everything fails at once, the first ones say enough.
    private static let lineLimit = 20
    /// Bytes of these lines together, and of each part of a line. ntfy refuses a text of 4,096 bytes, and a request of
    /// 8,192, in which JSON may have doubled each byte.
    private static let byteLimits = (lines: 3_400, part: 800, title: 200)

    var site: String
    var title: String
    var body: String
    /// Whether it only says that something is over.
    var isOver: Bool

    init(_ message: AlertDuty.Message, site: String, from device: String) {
        self.site = site
        isOver = message.begun.isEmpty
        let over = message.over.map { "\(Self.line(SiteProblem.ending(of: $0))): this is over" }
        let begun = message.begun.map { "\(Self.line($0.text)). What helps: \(Self.line($0.remedy))" }
        if let first = message.begun.first {
            title = message.begun.count == 1 ? "\(site): \(first.text)" : "\(site): \(message.begun.count) problems"
        } else {
            title = message.over.count == 1 ? "\(site): \(over[0])" : "\(site): \(message.over.count) problems are over"
        }
        title = Self.line(title, bytes: Self.byteLimits.title)
        var room = Self.byteLimits.lines
        var lines = (begun + over).prefix(Self.lineLimit).prefix { line in
            room -= line.utf8.count + 1
            return room >= 0
        }
        let missing = begun.count + over.count - lines.count
        if missing > 0 { lines.append("and \(missing) more: sudo poise doctor") }
        body = lines.joined(separator: "\n") + "\n\nThis message is from \(device)."
    }

    /// The start of a text, with spaces for line breaks and other control characters.
    private static func line(_ text: String, bytes: Int = byteLimits.part) -> String {
        var line = ""
        for scalar in text.unicodeScalars {
            guard line.utf8.count + UTF8.width(scalar) + "…".utf8.count <= bytes else { return line + "…" }
            line.unicodeScalars.append(scalar.value < 0x20 || Character(scalar).isNewline ? " " : scalar)
        }
        return line
    }

    /// The text of a test.
    init(testFrom device: String, site: String) {
        self.site = site
        isOver = true
        title = "\(site): alerts arrive here"
        body = "This is a test from \(device)."
    }
}
