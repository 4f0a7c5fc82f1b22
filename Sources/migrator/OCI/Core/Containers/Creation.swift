/// What the runtime does before runc makes or restores the container of an app.
package struct Creation: Sendable {
    /// What differs from device to device.
    package struct Device: Sendable {
        /// The path of the runtime, and that of the small first process for apps with `init: true`, if it is installed.
        package var runtime = ""
        package var firstProcess: String?
        /// Where /etc/localtime leads, and the content of /etc/timezone. Newer systems have only the first.
        package var zoneFile: String?
        package var zoneName: String?
        /// The content of /etc/fstab.
        package var plannedMounts = ""
        package var mounts: [Mount] = []
        package var hasUnifiedControlGroups = true

        package init() {}
    }

    /// See ``AppFirewall/lock(_:)``.
    package static let ownLock = "network-lock skip"

    package private(set) var steps: [Step] = []
    /// As runc gets it.
    package private(set) var container: ContainerConfiguration
    /// CRIU's options that runc has no option for; nil if the container can't be saved.
    package private(set) var criuOptions: [String]?

    private let call: RuncCall
    private let device: Device

    package init(_ container: ContainerConfiguration, _ network: AppNetwork, on device: Device) throws(RuntimeError) {
        (self.container, call, self.device) = (container, network.call, device)
        try checkDisks()
        addTimeZone()
        // migrator makes its socket anew at each start. So the app gets the folder, and a link to the socket in it.
        if let path = container.annotation("view") {
            self.container.mountReadOnly("\(RuncCall.requestsFolder)/docker-view", at: "/.poise")
            steps.append(.link(path, to: "/.poise/docker.sock", root: container.root))
        }
        // Docker's own differs between its versions, and CRIU restores no program that differs.
        if let program = device.firstProcess { self.container.replaceSource(at: "/sbin/docker-init", by: program) }
        // It would have to join the user namespace of the other container, too. runc can't restore that.
        if !container.usesOthersNetwork || !container.hasUserNamespace { try prepareForMoves(network) }
        steps.append(.write(call.configurationFile, self.container.document.encoded, mode: 0o644))
    }

    /// A disk may be mounted late, or not be plugged in. The app would then write into the empty folder beneath it.
    /// migrator tries again.
    private func checkDisks() throws(RuntimeError) {
        for line in device.plannedMounts.lines.map(\.words) where line.count > 1 && !line[0].hasPrefix("#") {
            let point = "/" + Mount.unescaped(line[1]).parts("/").joined(separator: "/")
            guard line[1].hasPrefix("/"), point != "/", !device.mounts.contains(where: { $0.path == point }),
                container.sources.dropFirst().contains(where: { $0.path.isWithin(point) })
            else { continue }
            throw RuntimeError(
                "the app uses files of \(point), and nothing is mounted there, though /etc/fstab says so: "
                    + "mount \(point)"
            )
        }
    }

    /// Many apps mount these two files, which not every device has.
    private mutating func addTimeZone() {
        if container.annotation("localtime") != nil, let file = device.zoneFile {
            container.mountReadOnly(file, at: "/etc/localtime")
        }
        guard container.annotation("timezone") != nil else { return }
        let name = device.zoneName ?? (device.zoneFile?.cut(at: "/zoneinfo/")?.after ?? "Etc/UTC") + "\n"
        steps.append(.write(call.path(.timezone), name, mode: 0o644))
        container.mountReadOnly(call.path(.timezone), at: "/etc/timezone")
    }

    private mutating func prepareForMoves(_ network: AppNetwork) throws(RuntimeError) {
        container.refuseNewKindsOfMemory()
        steps += layers.map { .attempt(.cutFileTimes(layer: $0)) }
        if container.usesOthersNetwork {
            // Only another name for the namespace. CRIU leaves it as it is, like that of every container.
            steps += [
                .attempt(.forgetNetwork), .nameNetwork(container.namespace("network")?["path"]?.text),
                .write(call.path(.follows), ""),
            ]
            if network.isSilent { steps.append(AppFirewall.lock(call)) }
            container.joinNetwork(at: call.namespace)
        } else if container.hasUserNamespace {
            // The network must belong to the user namespace, and only runc and CRIU can make both. Docker may have made
            // the folder for migrator, and then it belongs to the apps' root.
            steps.append(.giveToRoot(RuncCall.requestsFolder))
            container.addHook([device.runtime, "network", "--bundle", call.bundle, call.container])
        } else {
            steps += try network.steps(for: container)
            container.joinNetwork(at: call.namespace)
        }
        if container.has(.networkAdministration) { steps.append(.write(call.path(.canChangeNetwork), "")) }
        // CRIU 4.2 takes the verbosity from runc's request instead, and writes thousands of messages.
        var options = [
            "verbosity 2", "file-locks", "link-remap", "ext-unix-sk", "skip-in-flight", "force-irmap",
            "ghost-limit 268435456",
        ]
        options.append(Self.ownLock)
        // Otherwise CRIU would put the app into the group that it had on the other device.
        if device.hasUnifiedControlGroups { options.append("cgroup-root \(container.controlGroup)") }
        // The hook sets up the network, not CRIU.
        if container.hasUserNamespace { options.append("empty-ns net") }
        criuOptions = options
        steps.append(Self.write(options, call))
        container.annotate("org.criu.config", call.path(.criuOptions))
    }

    package static func write(_ criuOptions: [String], _ call: RuncCall) -> Step {
        .write(call.path(.criuOptions), criuOptions.map { $0 + "\n" }.joined())
    }

    /// The same options for a restore, whose files come from another device.
    ///
    /// The app could get a connection to a service of the device. CRIU must neither make control groups nor change
    /// them: the container has its own already. And it can't use the folders that runc has opened, because a path can
    /// lead from them to the device's files.
    package func restoreOptions(from folder: String, keepsConnections: Bool) -> [String] {
        (criuOptions ?? []).filter { $0 != "ext-unix-sk" }
            + ["action-script \(device.runtime)", "manage-cgroups=ignore", "work-dir /tmp", "images-dir \(folder)"]
            + (keepsConnections ? [] : ["tcp-close"])
    }

    /// The folders with the layers of its image.
    private var layers: [String] {
        let options =
            device.mounts.last { $0.path == container.root && $0.type == "overlay" }?.ownOptions.parts(",") ?? []
        // Docker shortens the paths of many layers. They then begin in the folder above that of the container.
        return options.flatMap { ($0.after("lowerdir=") ?? $0.after("lowerdir+=") ?? "").parts(":") }.map {
            $0.hasPrefix("/") ? $0 : "\(container.root)/../../\($0)"
        }
    }
}
