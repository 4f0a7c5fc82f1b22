import Contracts

/// Whether an app that mounts Docker's socket gets that of its device, or the view of the whole site.
///
/// The same line of a file meant the first in format 2, and the second in format 3. But the real socket has always
/// needed `POISE_PATHS`. So the devices' settings and the app's present version tell which one is meant.
extension ComposeFile.Content {
    /// Images that need logs or statistics, which the view lacks.
    private static let monitors = ["dozzle", "telegraf", "beszel-agent"]

    /// - Parameters:
    ///   - earlier: the version that the site has.
    ///   - isAllowed: whether a device may run the app with the real socket.
    package mutating func chooseDockerSocket(at index: Int, earlier: AppSpecification?, isAllowed: Bool) {
        let app = apps[index]
        guard let withView = app.withDockerView, let mount = app.dockerSocket else { return }
        let label = AppSpecification.dockerLabel
        guard app.labels[label] == nil else {
            apps[index] = withView
            return
        }
        let hadSocket = earlier?.dockerSocket != nil && earlier?.labels[label] == nil
        let keepsView = earlier?.dockerViewPath != nil && !Self.monitors.contains(app.imageBaseName)
        let prefersView = app.isLabelProxy || keepsView
        if isAllowed, hadSocket || !prefersView {
            guard !hadSocket || app.isLabelProxy else { return }
            warnings.append(
                """
                service `\(app.service)` gets Docker's own socket, and so controls its device, also with `:ro`: \
                if it only reads labels, `\(label): site` shows it the apps of all devices instead
                """)
            return
        }
        apps[index] = withView
        guard !app.isLabelProxy else { return }
        let permission = isAllowed ? "" : ", and \(mount.source) to POISE_PATHS of a device"
        warnings.append(
            """
            service `\(app.service)`: instead of Docker's socket it gets one that only shows the cluster's apps, \
            with their logs and statistics: if it needs more, add the label `\(label): \
            device`\(permission)
            """)
    }
}

extension AppSpecification {
    /// They read labels, also if their file doesn't say `:ro`.
    private static let labelProxies = ["traefik", "caddy-docker-proxy"]
    /// caddy-docker-proxy leads only to containers in these networks.
    private static let ingressVariable = "CADDY_INGRESS_NETWORKS"

    /// The image without registry, owner, tag and digest.
    package var imageBaseName: String {
        String((image.split(separator: "/").last ?? "").prefix { !":@".contains($0) })
    }

    /// The app with the view in place of Docker's socket; nil if it has no mount for which the view may stand.
    package var withDockerView: Self? {
        guard let mount = dockerSocket else { return nil }
        let choice = labels[Self.dockerLabel]
        guard choice == nil ? mount.readOnly || isLabelProxy : choice == "site" else { return nil }
        var app = self
        app.volumes.removeAll { $0 == mount }
        app.labels[Self.dockerLabel] = mount.target
        // The view has one network, whatever the file calls its own.
        if imageBaseName == "caddy-docker-proxy" || environment[Self.ingressVariable] != nil {
            app.environment[Self.ingressVariable] = "poise"
        }
        return app
    }

    fileprivate var dockerSocket: VolumeMount? {
        let paths = ["/var/run/docker.sock", "/run/docker.sock"]
        return volumes.first { $0.kind == .bind && paths.contains($0.source) && Self.isValid(viewPath: $0.target) }
    }

    fileprivate var isLabelProxy: Bool {
        image.split { "/:@".contains($0) }.contains { Self.labelProxies.contains(String($0)) }
    }
}
