import Compose
import Contracts
import Runtime
import Testing

@testable import poise

@Suite struct RolloutCommandsTests {
    private let devices: [(name: String, processor: String?)] = [
        ("roof", "aarch64"), ("desk", "x86_64"), ("attic", "aarch64"),
    ]

    private func file(_ version: String, _ name: String) -> String {
        "#!/bin/sh\n# Installs Poise \(version) on a device: sudo sh \(name)\n# With"
    }

    @Test func eachDeviceGetsTheFileForItsProcessor() throws {
        let files = [file("0.3.0", "poise-0.3.0-amd64.run"), file("0.3.0", "poise-0.3.0-arm64.run")]
        #expect(try UpgradeCommand.choose(among: files, for: devices) == [1, 0, 1])
    }

    @Test func nothingBeginsUnlessAllDevicesGetOneVersion() {
        let own = file("0.3.0", "poise-0.3.0-arm64.run")
        for files in [[own], [own, file("0.4.0", "poise-0.4.0-amd64.run")]] {
            #expect(throws: InputError.self) { try UpgradeCommand.choose(among: files, for: devices) }
        }
    }
}
