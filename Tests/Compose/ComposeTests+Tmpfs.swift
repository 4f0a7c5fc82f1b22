import Contracts
import Testing

extension ComposeTests {
    /// `docker compose config` prints 0755 as 493.
    @Test(arguments: [
        ("mode: 493", "mode=755"), ("mode: 0700", "mode=700"), ("mode: 0o1777", "mode=1777"),
        ("size: 1.5gb, mode: 511", "size=1610612736,mode=777"), ("size: 0, mode: 0", nil),
    ])
    func tmpfsOptionsAreWrittenAsTheKernelReadsThem(written: String, options: String?) throws {
        let apps = try read(web("volumes: [{type: tmpfs, target: /t, tmpfs: {\(written)}}]"))
        #expect(apps[0].volumes == [VolumeMount(kind: .tmpfs, source: "", target: "/t", options: options)])
    }

    @Test(arguments: ["0789", "-1", "rwx", "70000"])
    func aWrongTmpfsModeIsRefused(mode: String) {
        let found = errors(web("volumes: [{type: tmpfs, target: /t, tmpfs: {mode: \(mode)}}]"))
        #expect(found.count == 1 && found[0].contains("is not a mode"), "\(found)")
    }
}
