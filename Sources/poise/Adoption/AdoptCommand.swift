import ArgumentParser

/// The cluster takes over a project that Docker Compose runs on this device, or gives it back.
struct AdoptCommand: StagedCommand {
    static let configuration = CommandConfiguration(
        commandName: "adopt", abstract: "Take over what Docker Compose runs on this device.",
        discussion: """
            Stops the project's containers, and runs the same services as apps with the same volumes. It asks first, \
            unless you add --yes. It also takes the flags of `poise up`, such as --profile and --dry-run.

            On a device where Docker Compose has never run the project, type --back in the project's folder. \
            `poise checkout` makes one.

            \(Operation.help)
            """)

    @Argument(help: ArgumentHelp("The project. Without one, the command lists them.", valueName: "project"))
    var name: String?
    @Flag(help: "Give the project back to Docker Compose, with its newest data.") var back = false
    @OptionGroup(visibility: .hidden) var choice: ChoiceOptions
    @Option(help: .hidden) var scale: [ProjectSelection.Scale] = []
    @OptionGroup(visibility: .hidden) var options: DeploymentOptions

    func validate() throws { for scale in scale { try scale.validate() } }

    func run(_ invocation: Invocation) async throws {
        guard let name else {
            let projects = try AdoptedProject.candidates()
            guard let first = projects.first else { throw Failure("Docker Compose has no project on this device") }
            throw Failure("name a project of Docker Compose: \(projects.joined(separator: " ")) (poise adopt \(first))")
        }
        let operation = Operation(subject: "adopt \(name)")
        if try await operation.rejoin(invocation) { return }
        let project = try AdoptedProject(name, orInThisFolder: back)
        guard Files.enter(project.folder) else { throw Failure("the project's folder \(project.folder) is gone") }
        var read = try UserProject(ProjectChoice(files: project.files, name: name).followed(by: choice.value))
        read.removesOrphans = options.removeOrphans
        let delivered = try DeliveredProject(
            try read.resolve(), place: read.folder, folder: read.folder, file: read.file)
        try Installation.needKey(try options.operatorOptions.file(options.common))
        if back {
            try await project.announceReturn(of: delivered)
        } else {
            try await project.checkAdoption(of: delivered, self)
            try project.announceAdoption(of: delivered)
        }
        guard !options.dryRun else { return }
        // For the way back, scripts expect no question.
        let asks = !options.files.yes && (!back || Terminal.isInteractive)
        guard try !asks || Terminal.confirms("Continue?") else { throw ExitCode.failure }
        guard !back else { return try await operation.start(.giveBack(project), for: invocation) }
        let adoption = Adoption(
            project: project, containers: try project.containers().map(\.id), volumes: try project.anonymousVolumes(),
            resolved: delivered.bytes, folder: read.folder, file: read.file)
        try await operation.start(.adopt(adoption), for: invocation)
    }

    /// The `up` that runs the project's services as apps, first on this device.
    func deployment(of project: DeliveredProject, volumes: [AdoptedVolume]) -> Deployment {
        var options = options
        options.on = options.on ?? Installation.device
        let selection = ProjectSelection(source: .delivered(project), scale: scale)
        return Deployment(source: .project(selection), options: options, adoptedVolumes: volumes)
    }
}
