import Contracts
import Testing

@testable import MigratorCore

/// When an app that ends or can't start has failed for good.
@Suite struct RestartLimitTests: DeviceScenario {
    /// Lets the app run for some seconds and end with an error, again and again.
    ///
    /// - Returns: the seconds that each restart has waited, and the receipt that has ended this.
    private func crash(_ limits: RestartLimits?, runs: Int64, times: Int) -> (waits: [Int], failure: Receipt?) {
        var app = Self.app("a")
        (app.specification.restart, app.specification.options.restartLimits) = (.onFailure, limits)
        var device = device([app], [Self.container("a")])
        var waits: [Int] = []
        for _ in 0..<times {
            device.pass(runs * 1_000)
            device.containers[0].state = .exited(1)
            device.step(.containersChanged)
            var seconds = 0
            while device.pending.isEmpty, seconds < 100 {
                device.pass(1_000)
                seconds += 1
            }
            if let failure = device.receipts.first(where: { $0.outcome == .failed }) { return (waits, failure) }
            waits.append(seconds)
            device.finish()
        }
        return (waits, nil)
    }

    @Test func anAppFailsWhenItsRestartsAreUsedUp() {
        let (waits, failure) = crash(RestartLimits(attempts: 2), runs: 60, times: 5)
        #expect(waits.count == 2 && failure?.isLasting == true && failure?.hasRun == true)
        #expect(failure?.reason == "it exited with code 1, and its restart policy allows only 2 restarts")
        #expect(crash(nil, runs: 1, times: 5).waits.count == 5)
    }

    @Test func restartsAreCountedAnewAfterTheWindow() {
        let limits = RestartLimits(attempts: 2, delay: 20_000, window: 10_000)
        #expect(crash(limits, runs: 11, times: 5).waits == [20, 20, 20, 20, 20])
        // The time before a restart is not time that it has run.
        #expect(crash(limits, runs: 9, times: 5).waits == [20, 20])
    }

    @Test(arguments: [
        (#"unable to start container process: exec: "nope": executable file not found in $PATH: unknown"#, true),
        (#"exec: "/app/run": stat /app/run: no such file or directory"#, true),
        ("unable to find user nobody2: no matching entries in passwd file", true),
        ("unknown log opt 'size' for json-file log driver", true),
        (#"exec: "/disk/run": stat /disk/run: no such file or directory"#, false),
        ("image web:1 can't be found: its registry: no such host", false),
        (#"error gathering device information while adding custom device "/dev/ttyUSB0": no such file"#, false),
        (#"invalid mount config for type "bind": bind source path does not exist: /mnt/disk"#, false),
        ("error looking up logging plugin loki: plugin \"loki\" not found", false),
        ("failed to initialize logging driver: dial tcp 10.0.0.9:514: connect: connection refused", false),
        ("no space left on device", false),
    ]) func onlyFaultsOfTheAppItselfLast(_ reason: String, _ isLasting: Bool) {
        var app = Self.app("a", running: false)
        app.specification.volumes = [VolumeMount(kind: .bind, source: "/mnt/disk", target: "/disk")]
        var device = device([app], [])
        for (id, _) in device.pending { device.step(.operationFinished(id, .refused(reason), [])) }
        #expect(device.receipts.map(\.outcome) == [.failed] && (device.receipts.first?.isLasting == true) == isLasting)
    }
}
