import Contracts

extension AppSpecification {
    /// Words of Docker and runc for what is wrong with the app itself.
    private static let ownFaults = [
        "executable file not found in $PATH", "no command specified", "unable to find user", "unable to find group",
        "unknown log opt", "invalid ulimit type", "invalid CapAdd", "invalid CapDrop", "unknown capability",
        "invalid signal", "invalid --security-opt", "is not in a separate kernel namespace", "sethostname: invalid",
        "invalid tmpfs option", "conflicting options", "Duplicate mount point",
    ]

    /// Whether a start that has failed for this reason fails on every device and at any time. In doubt it doesn't: an image, a device
    /// node, a disk, a plugin or a server may come.
    func cannotStart(because reason: String) -> Bool {
        let folders = volumes.filter { $0.kind == .bind || $0.kind == .remote }.map(\.target)
        let lower = reason.lowercased()
        // `exec: "/app/run": stat /app/run: no such file or directory`, or `permission denied`
        if let start = reason.firstRange(of: "exec: \"") {
            let program = String(reason[start.upperBound...].prefix { $0 != "\"" })
            // It may lie in a folder of the device that is not complete yet.
            guard program.hasPrefix("/") else {
                return folders.allSatisfy { !program.contains("/") && !$0.hasSuffix("bin") }
            }
            return !folders.contains { program == $0 || program.hasPrefix($0 + "/") }
        }
        return Self.ownFaults.contains { lower.contains($0.lowercased()) }
    }
}
