/// The folder in which the containerd image store keeps images and writable layers. Docker's `data-root` doesn't move
/// it, and Docker doesn't tell it. The mounts of containers do.
public enum ContainerdFolder {
    /// As the device names it; nil with overlay2, and if this process sees no container.
    public static func find() -> String? {
        find(inMounts: String(decoding: (try? DurableFile(path: "/proc/self/mountinfo").read()) ?? [], as: UTF8.self))
    }

    /// - Parameter mounts: a `mountinfo`, of a container or of the device.
    public static func find(inMounts mounts: String) -> String? {
        for line in mounts.split(separator: "\n") {
            let words = line.split { $0 == " " || $0 == "," }
            // Other users of containerd, such as K3s, mount their containers elsewhere.
            guard words.count > 4, words[4] == "/" || words[4].split(separator: "/").dropLast().last == "overlayfs",
                let option = words.first(where: { $0.hasPrefix("upperdir=/") })
            else { continue }
            // FOLDER/io.containerd.snapshotter.v1.overlayfs/snapshots/NUMBER/fs
            var names = option.split(separator: "/").dropFirst()
            guard names.dropLast(2).last == "snapshots" else { continue }
            names = names.dropLast(3)
            if names.last?.hasPrefix("io.containerd.") == true { names = names.dropLast() }
            return MountTable.unescaped("/" + names.joined(separator: "/")[...])
        }
        return nil
    }
}
