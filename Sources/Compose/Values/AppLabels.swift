import Contracts
import Runtime

/// An app's labels. Those with the prefix `poise.` are settings of Poise.
package enum AppLabels {
    private enum Outbound: String, CaseIterable { case site, device }

    package static func set(_ key: String, _ written: String, of app: inout AppSpecification) throws(InputError) {
        let value = LabelSpelling.standard(written, of: key)
        switch key {
        case UpdateOrder.label where value == "off": break
        case "poise.pin": try AppPlacement.pin(to: value, &app)
        case "poise.move":
            app.move = try choice(key, value)
            app.options.insistsOnLiveMoves = app.move == .live ? true : nil
        case IsolationPolicy.label:
            app.isolated = try choice(key, value)
            app.labels[key] = app.isolated == .run ? value : nil
        case "poise.ports": app.publishing = try choice(key, value)
        case Protection.label where value == Protection.off: app.labels[key] = value
        case Protection.label: app.protection = try Protection(label: value)
        case Protection.failoverLabel where Protection.seconds(value) != nil: app.labels[key] = value
        case Protection.failoverLabel:
            throw InputError(
                "label `\(key)` is `\(value.prefix(80))`",
                "write how long the app waits for its silent device, from 0s to 24h, such as 30s or 10m")
        case UpdateOrder.label:
            let words = value.split { $0 == "," || $0 == " " }.map(String.init)
            for word in words.isEmpty ? [value] : words {
                guard word == "nightly" || UpdateOrder(rawValue: word) != nil else {
                    throw InputError(
                        "label `\(key)` is `\(value.prefix(80))`",
                        "allowed are `start-first`, `stop-first` and `nightly`")
                }
                app.labels[word == "nightly" ? AppSpecification.imageLabel : key] = word
            }
        case AppSpecification.scheduleLabel,
            _ where AppSpecification.careLabels.contains(key):
            app.labels[key] = try careValue(key, value)
        case AppPriority.label: app.labels[key] = (try choice(key, value) as AppPriority).rawValue
        case DataSharing.label: app.labels[key] = (try choice(key, value) as DataSharing).rawValue
        case UnhealthyPolicy.label: app.labels[key] = (try choice(key, value) as UnhealthyPolicy).rawValue
        case AppSpecification.pauseLabel where AppSpecification.pauseLimit(value) != nil: app.labels[key] = value
        case AppSpecification.pauseLabel:
            throw InputError(
                "label `\(key)` is `\(value.prefix(80))`",
                "write the longest pause as a whole number with its unit, such as 1500ms or 2s")
        case SourcePorts.label: app.labels[key] = (try choice(key, value) as Outbound).rawValue
        case "poise.restart": app.recovery = try choice(key, value)
        case "poise.url" where value.hasPrefix("http://") || value.hasPrefix("https://"): app.labels[key] = value
        case "poise.url":
            throw InputError("label `\(key)` is `\(value.prefix(80))`", "it begins with http:// or https://")
        case WebName.label:
            guard let names = WebName.list(value) else {
                throw InputError(
                    "label `\(key)` is `\(value.prefix(80))`",
                    "write the app's port, or a name and the port: `notes.example.org:8080`. Several names have commas between them"
                )
            }
            app.labels[key] = names.map(\.description).joined(separator: ",")
        case AppSpecification.dockerLabel where value == "device" || AppSpecification.isValid(viewPath: value),
            AppSpecification.dockerLabel where value == "site",
            WebName.forwardedForLabel where ["on", "off"].contains(value),
            WebName.publicLabel where ["on", "off"].contains(value),
            // `poise config` prints it like this.
            LocalAddress.label where LocalAddress.list(value) != nil:
            app.labels[key] = value
        case _ where key.hasPrefix("poise."):
            throw InputError(
                "unknown label `\(key.prefix(80))`",
                "labels with the prefix `poise.` are reserved; there are `poise.move` (live, cold or never), `poise.pin` "
                    + "(the name of a node), `poise.isolated` (run or freeze), `poise.ports` (site or host), `poise.protect` (such as 30s), "
                    + "`poise.failover` (such as 5m), `poise.pause` (such as 2s), `poise.outbound` (site or device), "
                    + "`poise.update` (start-first, stop-first or nightly), `poise.backup` (such as 6h, or off), `poise.backup.exclude` (paths), "
                    + "`poise.backup.trial` (files), `poise.rollback` (version), `poise.schedule` (as for cron), `poise.unhealthy` (restart or keep), "
                    + "`poise.web` (a port), `poise.web.forwarded-for` and `poise.web.public` (on or off), "
                    + "`poise.docker` (device or site), `poise.priority` (low, normal or high), "
                    + "`poise.data` (exclusive or shared), "
                    + "`poise.restart` (wait or fresh), `poise.url` (the link on the dashboard) and `poise.thing` (a file with a W3C Thing "
                    + "Description)"
            )
        default: app.labels[key] = value
        }
    }

    private static func careValue(_ key: String, _ value: String) throws(InputError) -> String {
        let allowed: String
        switch key {
        case AppSpecification.scheduleLabel:
            // Some, such as the 30th of February, never come.
            if CronSchedule(value)?.first(after: 0, through: 28 * 366 * 1_440) != nil { return value }
            allowed =
                "write minute, hour, day, month and weekday as for cron, such as `0 3 * * *` for each night at three"
        case AppSpecification.backupLabel:
            if value == "off" || AppSpecification.backupInterval(value) != nil { return value }
            allowed = "write the time between two backups, from 1m to 31d, such as 15m or 6h; or off"
        case AppSpecification.excludeLabel:
            let paths = value.split(separator: ",").map { $0.drop { $0 == " " }.split(separator: "/") }
            let isAbsolute = value.split(separator: ",").allSatisfy { $0.first { $0 != " " } == "/" }
            if isAbsolute, !paths.isEmpty, !paths.contains(where: { $0.isEmpty || $0.contains("..") }),
                !value.contains(where: \.isNewline)
            {
                return paths.map { "/" + $0.joined(separator: "/") }.joined(separator: ",")
            }
            allowed = "write paths in the container, such as `/data/cache, /media`"
        default:
            let only =
                [AppSpecification.trialLabel: "files", AppSpecification.rollbackLabel: "version"][key] ?? "nightly"
            if value == only { return value }
            allowed = "allowed is `\(only)`"
        }
        throw InputError("label `\(key)` is `\(value.prefix(80))`", allowed)
    }

    private static func choice<T: RawRepresentable & CaseIterable>(
        _ key: String, _ value: String
    ) throws(InputError) -> T where T.RawValue == String {
        guard let choice = T(rawValue: value) else {
            let names = T.allCases.map { "`\($0.rawValue)`" }
            let allowed = names.dropLast().joined(separator: ", ") + " and " + (names.last ?? "")
            throw InputError("label `\(key)` is `\(value.prefix(80))`", "allowed are \(allowed)")
        }
        return choice
    }
}
