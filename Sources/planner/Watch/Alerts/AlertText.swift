import PlannerCore

/// A message as people read it.
struct AlertText: Sendable, Equatable {
    /// Lines of one message at most. If everything fails at once, the first ones say enough.
    private static let lineLimit = 20

    var site: String
    var title: String
    var body: String
    /// Whether it only says that something is over.
    var isOver: Bool

    init(_ message: AlertDuty.Message, site: String, from device: String) {
        self.site = site
        isOver = message.begun.isEmpty
        let over = message.over.map { "\(SiteProblem.ending(of: $0)): this is over" }
        let begun = message.begun.map { "\($0.text). What helps: \($0.remedy)" }
        if let first = message.begun.first {
            title = message.begun.count == 1 ? "\(site): \(first.text)" : "\(site): \(message.begun.count) problems"
        } else {
            title = message.over.count == 1 ? "\(site): \(over[0])" : "\(site): \(message.over.count) problems are over"
        }
        title = String(title.map { $0.isNewline ? " " : $0 }.prefix(200))
        var lines = begun + over
        if lines.count > Self.lineLimit {
            lines = lines.prefix(Self.lineLimit) + ["and \(lines.count - Self.lineLimit) more: sudo poise doctor"]
        }
        body = lines.joined(separator: "\n") + "\n\nThis message is from \(device)."
    }

    /// The text of a test.
    init(testFrom device: String, site: String) {
        self.site = site
        isOver = true
        title = "\(site): alerts arrive here"
        body = "This is a test from \(device)."
    }
}
