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
        let over = message.over.map { "\(Self.words(of: $0)): this is over" }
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

    /// The name of a notice in words: `silent/attic`.
    private static func words(of notice: String) -> String {
        let parts = notice.split(separator: "/", maxSplits: 1).map(String.init)
        guard parts.count == 2 else { return notice }
        return switch parts[0] {
        case "silent": "\(parts[1]) was silent"
        case "quorum": "too many devices were silent"
        case "stopped": "the site could not start or move apps"
        case "clone": "two devices had the key of \(parts[1])"
        case "restored": "\(parts[1]) had started from an older copy of its disk"
        case "disk": "the disk of \(parts[1]) was nearly full"
        case "wear": "the disk of \(parts[1]) was worn out"
        case "heat": "\(parts[1]) was too hot"
        case "voltage": "the power supply of \(parts[1]) was too weak"
        case "failed": "\(parts[1]) had failed"
        case "waiting": "\(parts[1]) ran nowhere"
        case "copy": "\(parts[1]) was not copied in time"
        default: notice
        }
    }
}
