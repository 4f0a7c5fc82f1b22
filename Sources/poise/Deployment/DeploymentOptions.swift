import ArgumentParser
import PlannerAPI
import Runtime

/// The flags of `up`, which `diff`, `scale` and `adopt` take too.
struct DeploymentOptions: ParsableArguments {
    enum Build: EnumerableFlag {
        case build, noBuild

        static func help(for value: Self) -> ArgumentHelp? {
            value == .noBuild
                ? "Build nothing."
                : "Build the images of `build:` again, and use them. Without this, only missing ones are built."
        }
    }

    /// Docker Compose gives `--pull` a value.
    enum Pull: String, ExpressibleByArgument { case always, missing, policy, never }

    @Flag(exclusivity: .chooseLast) var build: Build?

    @Flag(help: ArgumentHelp(ImageDelivery.help)) var buildHere = false

    @Option(
        defaultAsFlag: Pull.always, parsing: .next,
        help: ArgumentHelp(
            "Use the newest images of the registries, or with never none of them. Without this, apps that exist keep "
                + "their images.", valueName: "[always|never]"))
    var pull: Pull?

    @Option(
        help: ArgumentHelp(
            "The replication of apps without the label `poise.protect` (POISE_PROTECT; default: automatic).",
            valueName: "label"))
    var protect: String?

    @Flag(help: "Replace the containers, also of apps that have not changed.") var forceRecreate = false

    @Flag(help: "Replace the containers of the services that the named ones depend on.") var alwaysRecreateDeps = false

    @Flag(name: [.customShort("V"), .long], help: "Replace the containers, and set their anonymous volumes aside.")
    var renewAnonVolumes = false

    @Flag(help: "Only add apps and start stopped ones. Apps that exist keep their version.") var noRecreate = false

    @Flag(help: "Only show what would change, and what would be refused.") var dryRun = false

    @Flag(help: "Remove apps of the project that are no longer in the file.") var removeOrphans = false

    @Flag(
        help: "New services take over no anonymous volumes: of services that have left the file, or of Docker Compose.")
    var startEmpty = false

    @OptionGroup var files: FileChoiceOptions

    @Option(help: ArgumentHelp("Start new apps on this node. Later the balancer may move them.", valueName: "node"))
    var on: String?

    @Flag(inversion: .prefixedNo, help: "Wait until the apps run.") var wait = true

    @Option(
        name: [.long, .customLong("wait-timeout")], help: ArgumentHelp("Wait at most this long.", valueName: "seconds"))
    var timeout = 120

    @Flag(help: "Print the apps as JSON at the end.") var json = false

    // Docker Compose needs these for what is always so here, or ignores them beside `-d`.
    @Flag(
        name: [
            .customShort("d"), .customLong("detach"), .customLong("quiet-pull"), .customLong("no-color"),
            .customLong("no-log-prefix"), .customLong("timestamps"),
        ], help: .hidden)
    var ignored: Int
    @Option(help: .hidden) var noAttach: [String] = []

    @OptionGroup(title: "Options for the apps of a backup") var restore: RestoreOptions
    @OptionGroup var operatorOptions: OperatorOptions
    @OptionGroup var common: CommonOptions

    /// On a device, `--build-here` is `--build`.
    var rebuilds: Bool { build == .build || buildHere }

    func validate() throws {
        guard !noRecreate || !(forceRecreate || alwaysRecreateDeps || renewAnonVolumes) else {
            throw ValidationError("--no-recreate can't be used with --force-recreate, --always-recreate-deps or -V.")
        }
        guard (1...86_400).contains(timeout) else { throw ValidationError("--timeout is 1 to 86400 seconds.") }
    }
}
