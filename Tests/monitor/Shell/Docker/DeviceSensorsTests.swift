import Contracts
import Glibc
import TestSupport
import Testing

@testable import monitor

/// The kernel's files of different devices.
@Suite struct DeviceSensorsTests {
    private func read(_ files: [String: String], memory: String = "") -> DeviceCondition {
        let folder = TemporaryDirectory()
        for (path, text) in files.merging(["meminfo": memory], uniquingKeysWith: { $1 }) {
            var parent = folder.path
            for part in path.split(separator: "/").dropLast() {
                parent += "/\(part)"
                mkdir(parent, 0o700)
            }
            folder.write(Array(text.utf8), path)
        }
        return DeviceSensors(system: folder.path, disk: folder.path, memory: "\(folder.path)/meminfo").read()
    }

    @Test func aRaspberryPiIsHotAndLacksPower() {
        let found = read(
            [
                "class/thermal/thermal_zone0/temp": "83412\n",
                "class/hwmon/hwmon1/name": "rpi_volt\n", "class/hwmon/hwmon1/in0_lcrit_alarm": "1\n",
                "block/mmcblk0/device/life_time": "0x02 0x0a\n",
            ], memory: "MemTotal:        1000000 kB\nMemFree:          100000 kB\nMemAvailable:     250000 kB\n")
        #expect(found.temperature == 83_412 && found.isSlowed && found.lacksVoltage && found.diskWorn == 1_000_000)
        #expect(found.memoryUsed == 750_000 && found.diskUsed != nil)
    }

    @Test func onlyADeviceWithAnotherFileSystemTellsItsTypes() {
        let folder = TemporaryDirectory()
        let mounts = [
            "/ rw - ext4 /dev/sda", "/mnt/usb rw - exfat /dev/sdb", "/mnt/usb/ssd rw - xfs /dev/sdc",
            "/mnt/usb/nas rw - nfs4 nas:/films", "/tank rw - zfs tank", "/run rw - tmpfs none",
        ]
        folder.write(Array(mounts.map { "1 0 8:1 / \($0) rw\n" }.joined().utf8), "mountinfo")
        func label(_ docker: String, _ data: String...) -> String? {
            DeviceSensors(mounts: folder.file("mountinfo")).fileSystems(dockerFolder: docker, dataFolders: data)
                .labelValue
        }
        #expect(label("/var/lib/docker", "/srv") == nil)
        #expect(label("/tank/docker") == "volumes=zfs")
        #expect(label("/var/lib/docker", "/mnt/usb") == "volumes=ext4,/mnt/usb=exfat,/mnt/usb/ssd=xfs")
    }

    @Test func onlyARaspberryPiIsSlowedByHeatOrLowVoltage() {
        func read(sensor: String = "rpi_volt", alarm: Int, temperature: Int) -> DeviceCondition {
            self.read([
                "class/hwmon/hwmon1/name": "\(sensor)\n", "class/hwmon/hwmon1/in0_lcrit_alarm": "\(alarm)\n",
                "class/thermal/thermal_zone0/temp": "\(temperature)\n",
            ])
        }
        let weak = read(alarm: 1, temperature: -274_000)
        #expect(weak.lacksVoltage && weak.isSlowed && weak.temperature == nil && weak.diskWorn == nil)
        #expect(weak.memoryUsed == nil)
        let hot = read(alarm: 0, temperature: 80_000)
        #expect(hot.isSlowed && !hot.lacksVoltage)
        #expect(!read(alarm: 0, temperature: 79_900).isSlowed)
        #expect(!read(sensor: "coretemp", alarm: 1, temperature: 85_000).isSlowed)
    }
}
