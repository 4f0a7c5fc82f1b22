import Contracts
import Runtime

/// What the ways of the paths mean for the apps' specifications.
extension ProjectPaths {
    /// Gives an app the files or the data in place of the user's paths.
    ///
    /// - Parameter earlier: its present version, decrypted.
    func fit(_ app: inout AppSpecification, earlier: AppSpecification?, canMount: Bool) {
        let own = mounts.filter { $0.app == app.familyName }
        for mount in own {
            switch mount.way {
            case .data(let name):
                app.files.removeAll { $0.path == mount.target }
                app.use(name, for: mount)
            case .version where mount.isContent:
                // Mounting it would replace a container from before format 6, though nothing has changed.
                guard let place = app.files.firstIndex(where: { $0.path == mount.target }), canMount,
                    earlier?.files.contains(app.files[place]) != true
                else { continue }
                app.files[place] = app.files[place].mounted(
                    time: location(of: mount).flatMap { Files.status(of: $0) }?.changeTime ?? 0)
            case .version:
                app.volumes.removeAll { $0.target == mount.target }
                // A checkout lacks what lies outside of the project's folder.
                let isLeftOut = location(of: mount) == nil && !mount.path.isWithin(folder.path)
                let kept = isLeftOut ? earlier?.files.first { $0.path == mount.target && $0.isPacked == true } : nil
                app.files += [kept ?? packs[mount.path].map(mount.file)].compactMap(\.self)
            case .copy:
                let kept = earlier?.files.first { $0.path == mount.target && $0.isPacked == true && $0.isChangeable }
                app.files += [location(of: mount) == nil ? kept : packs[mount.path].map(mount.file)].compactMap(\.self)
                app.use(mount.earlierData, for: mount)
                if isFile(mount) { app.volumes.removeAll { $0.target == mount.target } }
            }
        }
        if app.data.contains(where: { ProjectTree.contains($0.name) }) {
            app.labels[AppSpecification.anchorLabel] = known.anchor
        }
    }

    /// For an app of the file that is not submitted, so that its data is known by its name in the cluster.
    func fitData(of app: inout AppSpecification) {
        for mount in others where mount.app == app.familyName && !mount.isContent { app.use(mount.name, for: mount) }
    }

    /// The present version of an app in ``joining``, with the shared data in place of its own files.
    ///
    /// - Parameter present: decrypted.
    func joined(_ present: AppSpecification) -> AppSpecification {
        var app = present
        let targets = others.filter { $0.app == app.familyName }.map(\.target)
        for mount in joining where mount.app == app.familyName {
            let hasVolume = app.volumes.contains {
                $0.target == mount.target && ($0.source.hasPrefix(mount.volume) || DataName($0) == mount.readerCopy)
            }
            guard hasVolume || app.files.contains(where: { $0.path == mount.target }) else { continue }
            let inner = targets.filter { DataName.isBelow($0, mount.target) }
            app.files.removeAll { $0.path.isWithin(mount.target) && !inner.contains(where: $0.path.isWithin) }
            app.use(mount.name, for: mount)
            app.labels[AppSpecification.anchorLabel] = app.project.flatMap { anchors[$0] }
        }
        return app
    }

    var warnings: [String] {
        let ofCheckout = firstCheckout.map {
            "\(Table.printable(folder.path)) counts as a second checkout of \(Table.printable($0)), and has the same "
                + "data. For a project of its own, add -p with another name"
        }
        let ofSize = sharedByReaders.sorted(by: <).map {
            "apps that read \(Table.printable($0)) share one copy, and so one device, \($1)"
        }
        return [ofCheckout].compactMap(\.self) + ofSize + warningsOnAbsolutePaths
    }

    /// Paths of a device around or in the project's data. An app that mounts one sees the user's folder, and not that.
    private var warningsOnAbsolutePaths: [String] {
        guard !folder.isCopy else { return [] }
        let specifications =
            apps.values.map { ($0, true) }
            + site.apps.map { ($0.specification, false) }.filter { apps[$0.0.familyName] == nil }
        let found = specifications.flatMap { app, isOwn in
            let paths = app.data.filter { name in
                name.kind == .folder
                    && !(mounts + others).contains { $0.app == app.familyName && $0.path == folder.real(name.name) }
            }
            return (isOwn ? mounts + others : mounts).compactMap { mount -> String? in
                guard mount.data != nil, !mount.isReadOnly,
                    let path = paths.first(where: { $0.name.isWithin(mount.path) || mount.path.isWithin($0.name) })
                else { return nil }
                return
                    "\(app.name) doesn't see what \(mount.app) writes to \(Table.printable(mount.path)), because "
                    + "it mounts \(Table.printable(path.name)) of its device: write that as a relative path"
            }
        }
        return Set(found).sorted()
    }
}

extension AppSpecification {
    /// Mounts data in place of the volume or the path that it has had there.
    mutating func use(_ name: DataName, for mount: PathMount) {
        let new = VolumeMount(
            kind: name.kind == .volume ? .volume : .bind, source: name.name, target: mount.target,
            readOnly: mount.isReadOnly)
        if let index = volumes.firstIndex(where: { $0.target == mount.target }) {
            volumes[index] = new
        } else {
            volumes.append(new)
        }
    }
}
