import Contracts
import Runtime

extension Protection {
    /// The label `poise.protect`: `30s`, `volumes`, or both; then `to 2 devices` if there should be more than one copy.
    /// Or `always`.
    package init(label: String) throws(InputError) {
        guard label != "always" else {
            self = .always
            return
        }
        var words = label.split(separator: " ")
        let onlyVolumes = words.first == "volumes"
        if onlyVolumes { words.removeFirst() }
        var copies: Int64 = 1
        if words.count >= 3, words[words.count - 3] == "to", words.last == "devices" {
            copies = Int64(words[words.count - 2]) ?? 0
            words.removeLast(3)
        }
        let interval = words.first.map { Self.seconds($0) ?? 0 } ?? Protection().interval
        guard words.count <= 1, onlyVolumes || !words.isEmpty, Self.intervals.contains(interval),
            Self.counts.contains(copies)
        else {
            throw Self.error(label)
        }
        self.init(onlyVolumes ? .volumes : .app, interval: interval, copies: copies)
    }

    private static func error(_ label: String) -> InputError {
        InputError(
            "`poise.protect` is `\(label.prefix(80))`",
            "write `always` to lose no confirmed write; or how often a snapshot is replicated, from 10s to 24h, such as "
                + "30s or 5m; or `volumes` or `volumes 5m` to replicate only its volumes; and for more than one standby, up to 3, `30s to 2 devices`"
        )
    }
}
