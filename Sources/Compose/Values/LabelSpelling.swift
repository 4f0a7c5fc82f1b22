import Contracts

/// Turns the ways in which people write the value of a label into the one that all versions of Poise read.
enum LabelSpelling {
    private static let off = ["false": "off", "no": "off", "none": "off", "never": "off"]
    private static let periods = ["hourly": "1h", "daily": "1d", "nightly": "1d", "weekly": "7d"]
    /// The longest first, with their seconds.
    private static let units: [(letter: Character, seconds: Int)] = [("d", 86_400), ("h", 3_600), ("m", 60), ("s", 1)]

    /// For each label whose value consists of keywords and times: other words for its keywords.
    private static let synonyms: [String: [String: String]] = [
        "poise.move": ["false": "never", "no": "never", "off": "never"],
        "poise.isolated": [:], "poise.ports": [:], "poise.restart": [:], UnhealthyPolicy.label: [:],
        DataSharing.label: [:],
        Protection.label: off, Protection.failoverLabel: [:], AppSpecification.pauseLabel: [:], SourcePorts.label: [:],
        UpdateOrder.label: off.merging(["daily": "nightly"]) { $1 },
        AppSpecification.backupLabel: off.merging(periods) { $1 },
        AppSpecification.trialLabel: [:], AppSpecification.rollbackLabel: [:], AppPriority.label: [:],
        WebName.publicLabel: off.merging(["true": "on", "yes": "on"]) { $1 },
        WebName.forwardedForLabel: off.merging(["true": "on", "yes": "on"]) { $1 },
    ]

    static func standard(_ value: String, of key: String) -> String {
        if key == AppSpecification.scheduleLabel {
            let name = "@" + (value.lowercased() == "nightly" ? "daily" : value.lowercased())
            return CronSchedule(name) == nil ? value : name
        }
        guard let synonyms = synonyms[key] else { return value }
        let words = value.lowercased().split { $0 == " " || $0 == "," && key == UpdateOrder.label }.map(String.init)
        return words.map { synonyms[$0] ?? simpleTime($0) ?? $0 }.joined(separator: " ")
    }

    /// `90m` for `1h30m`; nil for anything but a time with several units.
    private static func simpleTime(_ word: String) -> String? {
        var rest = word[...]
        var parts: [(count: Int, unit: (letter: Character, seconds: Int))] = []
        for unit in units {
            let digits = rest.prefix(while: \.isNumber)
            guard rest.dropFirst(digits.count).first == unit.letter, let count = UInt32(digits) else { continue }
            parts.append((Int(count), unit))
            rest = rest.dropFirst(digits.count + 1)
        }
        let seconds = parts.reduce(0) { $0 + $1.count * $1.unit.seconds }
        // Not every label takes days.
        guard rest.isEmpty, parts.count > 1, let unit = units.dropFirst().first(where: { seconds % $0.seconds == 0 })
        else { return nil }
        return "\(seconds / unit.seconds)\(unit.letter)"
    }
}
