import Runtime
import Testing

@Suite struct ContainerdFolderTests {
    private func find(at point: String, _ upper: String) -> String? {
        ContainerdFolder.find(
            inMounts: "1 0 8:1 / /boot rw - vfat /dev/sda1 rw\n"
                + "2 1 0:50 / \(point) rw,relatime - overlay overlay rw,lowerdir=/a:/b,upperdir=\(upper),workdir=/c\n")
    }

    @Test func theMountOfAContainerNamesTheFolder() {
        let layer = "/mnt/my\\040ssd/containerd/io.containerd.snapshotter.v1.overlayfs/snapshots/71/fs"
        #expect(find(at: "/", layer) == "/mnt/my ssd/containerd")
        #expect(find(at: "/var/lib/docker/rootfs/overlayfs/abc", layer) == "/mnt/my ssd/containerd")
        #expect(find(at: "/", "/mnt/layers/snapshots/71/fs") == "/mnt/layers")
        #expect(find(at: "/run/k3s/containerd/abc/rootfs", layer) == nil)
        #expect(find(at: "/", "/var/lib/docker/overlay2/abc/diff") == nil)
    }
}
