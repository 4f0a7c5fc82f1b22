/// What the runtime changes in CRIU's files. The numbers are those of the fields in CRIU's folder `images`.
package enum CheckpointEdits {
    /// What this device's kernel gives each program at its start, and the profile of AppArmor that the container gets
    /// here.
    package struct Target: Sendable {
        package var startValues: [UInt64]
        package var profile: String?

        package init(auxiliaryVector bytes: [UInt8], profile: String?) {
            (startValues, self.profile) = (
                stride(from: 0, to: bytes.count, by: 8).map { bytes.native(at: $0) }, profile
            )
        }

        fileprivate func has(key: UInt64) -> Bool {
            stride(from: 0, to: startValues.count, by: 2).contains { startValues[$0] == key }
        }
    }

    /// A Unix socket whose file has got another name.
    package struct RenamedSocket: Sendable {
        package var number: UInt64
        package var path: String

        package init(number: UInt64, path: String) { (self.number, self.path) = (number, path) }
    }

    /// Changes a file `core-….img` or `mm-….img`, so that this device can restore it.
    package static func adapt(_ message: inout ProtobufMessage, of file: String, to target: Target) {
        guard file.hasPrefix("core-") else {
            // Older kernels take back fewer of these values than newer ones give. The program has its own copy of all.
            return message.limit(13, to: target.startValues.count)
        }
        // CRIU refuses a thread that had another security module.
        message.set([5, 10, 15], target.profile.map { .text($0) })
        // Linux before 6.3 takes only one size of the area for restartable sequences, and doesn't tell programs of it.
        if !target.has(key: 27) { message.set([5, 15, 2], .number(32)) }
    }

    /// Fits the mounts in /proc and /sys to this device's kernel, which may have other files than that of the source.
    ///
    /// CRIU can't restore a mount where nothing is, so these are left out. What Docker makes read-only here gets a
    /// mount if it has none. CRIU must make that one, or it could open the app's files there for writing.
    ///
    /// - Parameters:
    ///   - mounts: the messages of a file `mountpoints-….img`.
    ///   - exists: whether this device has a path.
    package static func adapt(
        mounts: inout [ProtobufMessage], to container: ContainerConfiguration, exists: (String) -> Bool
    ) {
        let (id, parent, flags, root, mountPoint, readOnly): (Int, Int, Int, Int, Int, UInt64) = (2, 4, 5, 6, 7, 1)
        func path(of mount: ProtobufMessage) -> String { String(rawBytes: mount.bytes(mountPoint) ?? []) }
        let ofKernel = ["/proc", "/sys"]
        let ofApp = container.mountPoints.filter { !ofKernel.contains($0) }
        // The numbers of mounts that are left out must stay unused: open files still name them.
        var lastID = UInt64(mounts.compactMap { $0.number(id) }.max() ?? 0)
        mounts.removeAll { mount in
            let path = path(of: mount)
            return ofKernel.contains(where: path.isWithin) && !ofApp.contains(where: path.isWithin) && !exists(path)
        }
        guard let proc = mounts.first(where: { path(of: $0) == "/proc" }) else { return }
        let mounted = Set(mounts.map(path))
        for path in container.readOnlyPaths where !mounted.contains(path) && exists(path) {
            guard let name = path.after("/proc/") else { continue }
            var mount = proc
            lastID += 1
            mount.set([id], .number(lastID))
            mount.set([parent], .number(proc.longNumber(id) ?? 0))
            mount.set([flags], .number((proc.longNumber(flags) ?? 0) | readOnly))
            mount.set([root], .text("/\(name)"))
            mount.set([mountPoint], .text(path))
            mounts.append(mount)
        }
    }

    /// Keeps CRIU from locking the network during a restore, whatever the source has recorded. The runtime locks it.
    package static func skipNetworkLock(inInventory message: inout ProtobufMessage) { message.set([11], .number(2)) }

    /// For the memory of a process that let no other one examine it, until the runtime changed that for CRIU.
    package static func makeUndumpable(_ memory: inout ProtobufMessage) { memory.set([15], .number(0)) }

    /// The file from which CRIU takes the paths of watched files.
    package static func watchedFiles(_ paths: [Inode: String]) -> CheckpointImage {
        let entries = paths.sorted { $0.value < $1.value }.map {
            ProtobufMessage(fields: [1: .number($0.device), 2: .number($0.number), 3: .text($1)])
        }
        return CheckpointImage(
            magic: UInt32(0x5510_5940).nativeBytes + UInt32(0x5700_4059).nativeBytes, messages: entries)
    }

    /// Gives files and sockets the names that they have now.
    ///
    /// For a file without its first name, CRIU makes a second one and notes that in `remap-fpath.img`. But it removes
    /// that name again unless it ends the app.
    ///
    /// - Parameters:
    ///   - files: the messages of `files.img`.
    ///   - names: the new one by the old one.
    package static func rename(
        _ files: inout [ProtobufMessage], remaps: inout [ProtobufMessage], names: [String: String],
        sockets: [RenamedSocket]
    ) {
        let (ofFile, ofSocket) = (3, 16)
        for (index, entry) in files.enumerated() {
            if let old = entry.bytes(ofFile).flatMap(ProtobufMessage.init)?.bytes(6),
                let new = names[String(rawBytes: old)],
                let remap = remaps.firstIndex(where: { $0.number(1) == entry.number(2) && $0.number(3) == 0 })
            {
                files[index].set([ofFile, 6], .text(new))
                remaps.remove(at: remap)
            }
            let number = entry.bytes(ofSocket).flatMap(ProtobufMessage.init)?.longNumber(2)
            guard let socket = sockets.first(where: { $0.number == number }) else { continue }
            files[index].set([ofSocket, 11], .text(socket.path + "\0"))
            // Its folder, and that it is deleted.
            for field in [14, 15] { files[index].set([ofSocket, field], nil) }
        }
    }
}
