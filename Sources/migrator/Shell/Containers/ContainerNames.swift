/// Names and labels of apps' containers and volumes, the same on every device.
enum ContainerNames {
    static let appLabel = "poise.app"
    static let incarnationLabel = "poise.incarnation"
    static let siteLabel = "poise.site"
    /// Of Poise's own containers.
    static let serviceLabel = "poise.service"
    static let isolatedLabel = "poise.isolated"
    /// Differs between two versions of an app.
    static let versionLabel = "poise.version"
    /// Of a container of `poise run`, with the site's name.
    static let oneOffLabel = "poise.run"
    /// A line with fingerprint and path for each file that the app can change.
    static let filesLabel = "poise.files"
    /// One fingerprint of all files in the folders that the app can change.
    static let foldersLabel = "poise.folders"
    /// The labels that a volume has like its container.
    static let ofVolumes = [appLabel, incarnationLabel, siteLabel]
    /// Of Docker's volumes for folders of other computers.
    static let remotePrefix = "remote."
    static let setAsidePrefix = "poise-superseded-"
    static let onTrialPrefix = "poise-trial-"

    static func placed(_ app: String) -> String { "poise-app-\(app)" }
    static func onTrial(_ app: String) -> String { onTrialPrefix + app }
    static func setAside(_ app: String, _ incarnation: UInt64) -> String { "\(setAsidePrefix)\(app)-\(incarnation)" }
}
