import ArgumentParser

struct RuntimeCommand: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "runtime", abstract: "Install or remove the container runtime that apps need.",
        discussion: """
            The runtime `poise` is a small program in front of runc. It gives apps their network and moves them with their \
            memory. Install it on each device before you start Poise, and again after each update of Poise:

              docker run --rm --privileged --pid host --userns host -v /:/host poise/migrator:dev runtime install
            """,
        subcommands: [Install.self, Remove.self])

    struct Options: ParsableArguments {
        @Option(help: "Where the device's root directory is mounted.") var host = "/host"
    }

    struct Install: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Install the runtime, or update it, and register it in /etc/docker/daemon.json.")
        @OptionGroup var options: Options

        func run() async throws {
            try await RuntimeInstaller(host: options.host).install()
            print("Docker knows the runtime poise. It was not restarted.")
        }
    }

    struct Remove: AsyncParsableCommand {
        static let configuration = CommandConfiguration(
            abstract: "Remove the runtime from the device.",
            discussion: "First remove all containers of apps: they need it.")
        @OptionGroup var options: Options

        func run() async throws {
            try await RuntimeInstaller(host: options.host).remove()
            print("The runtime poise is removed.")
        }
    }
}
