import ArgumentParser
import Compose
import Contracts
import Runtime

/// The options of `poise up` that describe a single app.
struct AppOptions: ParsableArguments {
    @Option(help: ArgumentHelp("Run this image.", valueName: "image")) var image: String?
    @Option(help: ArgumentHelp("The app's name in the cluster.", valueName: "app")) var name: String?
    @Option(help: ArgumentHelp("The command, split into arguments as in a Compose file.", valueName: "command"))
    var command: String?
    @Option(
        name: .customLong("env"), help: ArgumentHelp("An environment variable. Repeatable.", valueName: "name=value"))
    var environment: [String] = []
    @Option(help: ArgumentHelp("Publish a container's port on the node. Repeatable.", valueName: "8080:80"))
    var publish: [String] = []
    @Option(help: ArgumentHelp("A label, see above. Repeatable.", valueName: "name=value"))
    var label: [String] = []
    @Option(help: ArgumentHelp("Mount a named volume or a path of the node. Repeatable.", valueName: "data:/data"))
    var volume: [String] = []
    @Option(
        help: ArgumentHelp(
            "Run only on nodes that match: node.hostname, node.platform.arch or node.labels.KEY with == or "
                + "!=. Repeatable.",
            valueName: "node.labels.floor==2"))
    var constraint: [String] = []
    @Option(help: ArgumentHelp("Give the container a device under /dev/. Repeatable.", valueName: "/dev/x:/dev/y:rw"))
    var device: [String] = []
    @Option(help: ArgumentHelp("The restart policy: no, on-failure, always or unless-stopped.", valueName: "policy"))
    var restart: String?
    @Option(help: ArgumentHelp("Limit the CPU time, in cores, such as 0.5.", valueName: "cores")) var cpus: String?
    @Option(help: ArgumentHelp("Limit the memory, such as 512m.", valueName: "size")) var memory: String?

    /// The first option that is given.
    var firstGiven: String? {
        let given: [(String, Bool)] = [
            ("image", image != nil), ("name", name != nil), ("command", command != nil), ("env", !environment.isEmpty),
            ("publish", !publish.isEmpty), ("label", !label.isEmpty), ("volume", !volume.isEmpty),
            ("constraint", !constraint.isEmpty), ("device", !device.isEmpty),
            ("restart", restart != nil), ("cpus", cpus != nil), ("memory", memory != nil),
        ]
        return given.first(where: \.1)?.0
    }

    /// - Throws: ``InputError``, `ValidationError`.
    func specification() throws -> AppSpecification {
        guard let image, let name else { throw ValidationError("Use --image and --name together.") }
        var app = AppSpecification(name: try AppFields.name(name), image: try AppFields.image(image))
        app.command = try command.map { line throws(InputError) in try CommandLineSplitter.split(line) }
        for text in environment {
            let (key, value) = try Self.pair(text, "--env")
            app.environment[key] = value
        }
        for text in label {
            let (key, value) = try Self.pair(text, "--label")
            try AppLabels.set(key, value, of: &app)
        }
        for text in publish { app.ports += try ComposePorts.published(text) }
        for text in constraint { try AppPlacement.addConstraint(text, &app) }
        for text in device { try AppPlacement.addDevice(text, &app) }
        for text in volume { app.volumes.append(try ComposeMounts.mount(text)) }
        if let restart { try AppFields.setRestart(restart, of: &app) }
        app.cpuMillicores = try cpus.map { text throws(InputError) in try ComposeQuantities.millicores(text) }
        app.memoryBytes = try memory.map { text throws(InputError) in try ComposeQuantities.bytes(text) }
        try AppFields.checkSize(app)
        return app
    }

    static func pair(_ text: String, _ option: String) throws(InputError) -> (String, String) {
        guard let separator = text.firstIndex(of: "="), separator > text.startIndex else {
            throw InputError("\(option) `\(text)` has no value", "write NAME=VALUE")
        }
        let value = String(text[text.index(after: separator)...])
        guard value.utf8.count <= AppSpecification.textLimit else {
            throw InputError(
                "\(option) `\(text.prefix(40))…` is too long", "at most \(AppSpecification.textLimit) bytes are allowed"
            )
        }
        return (String(text[..<separator]), value)
    }
}
