import Runtime
import Testing

@Suite struct MountTableTests {
    private let text = #"""
        22 1 179:2 / /host rw,noatime shared:1 - ext4 /dev/mmcblk0p2 rw
        30 22 0:40 / /host/mnt/nas rw shared:9 - autofs systemd-1 rw,fd=50
        31 30 0:41 / /host/mnt/nas rw shared:10 master:3 - nfs4 nas:/media rw,vers=4.2
        32 22 0:42 /films /host/mnt/my\040films rw - cifs //nas/my\040share rw
        33 22 0:43 / /host/mnt/own rw - nfs localhost:/export rw
        34 1 0:44 / /hostile rw - nfs nas:/other rw
        damaged - line
        """#

    @Test func findsWhatOtherDevicesCanMountToo() {
        let table = MountTable(text, root: "/host")
        #expect(
            table.entries.filter(\.isShared).map { "\($0.point)=\($0.source)" }
                == ["/mnt/nas=nas:/media", "/mnt/my films=//nas/my share/films"])
        #expect(["/mnt/nas", "/mnt/nas/a", "/mnt/nasa"].map { table.entry(of: $0)?.type } == ["nfs4", "nfs4", "ext4"])
    }
}
