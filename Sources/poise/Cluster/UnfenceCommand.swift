import ArgumentParser
import Runtime
import Transport

struct UnfenceCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "unfence",
        abstract: "Let this device's apps go on while the other devices are off.",
        discussion: """
            A device that has lost the cluster silences its apps that could fail over, because the others may have \
            started them again. Run this only if the others are off. Otherwise those apps run twice, and what they \
            write here is set aside later.

            It needs no operator's key, and lasts until the device is part of a quorum again. Apps with the label \
            `poise.protect: always` still wait for their standby.
            """)

    @OptionGroup var common: CommonOptions

    func run() async throws {
        try await LocalClient("migrator", common).send("DELETE", "/network/fence")
        print("the apps of this device go on alone, except those with poise.protect: always")
    }
}
