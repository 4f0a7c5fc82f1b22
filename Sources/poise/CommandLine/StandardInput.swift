import ArgumentParser
import Glibc

/// What a command takes from a standard input that is no terminal. sudo and SSH drain that whether their program reads
/// it or not, and it may be the rest of the user's script.
enum StandardInput {
    case nothing
    /// See ``PipedAnswers``.
    case answers
    case data

    init(of command: any ParsableCommand, _ invocation: Invocation) {
        let hasProject = invocation.handover.project.map { $0.document == nil } == true
        // Any option that takes a file may name this one.
        let isNamed = !invocation.needs(.command) && invocation.words.contains { $0.hasSuffix("/dev/stdin") }
        self =
            hasProject || isNamed || Self.readsData(command, invocation)
            ? .data : Self.asks(command) ? .answers : .nothing
    }

    /// Leaves this process and its children only what the command takes.
    func isolate() throws {
        guard isatty(STDIN_FILENO) != 1, self != .data else { return }
        try MemoryFile(self == .answers ? PipedAnswers.take() : []).becomeStandardInput()
    }

    private static func readsData(_ command: any ParsableCommand, _ invocation: Invocation) -> Bool {
        switch command {
        case let up as any DeployingCommand: up.up.compose.readsInput(invocation) || up.up.specifications == "-"
        case let config as ConfigCommand: config.compose.readsInput(invocation)
        case let exec as ExecCommand: !exec.process.noStdin && !exec.detach
        case let run as RunOnceCommand: !run.process.noStdin
        case let attach as AttachCommand: !attach.noStdin
        case let copy as CopyCommand: copy.source == "-"
        case let load as LoadCommand: load.file == "-"
        case let restore as RestoreCommand: restore.site
        case is DomainCommand.Add, is BackupsCommand.Add: true
        default: false
        }
    }

    private static func asks(_ command: any ParsableCommand) -> Bool {
        switch command {
        case let remove as RemoveStoppedCommand: !remove.force
        case let rollback as RollbackCommand: !rollback.yes
        case let adopt as AdoptCommand: !adopt.options.files.yes
        case let restore as RestoreCommand: !restore.options.yes
        case let uninstall as UninstallCommand: !uninstall.yes
        case let dismiss as DismissCommand: !dismiss.yes
        case let recover as RecoverCommand: !recover.yes
        case let configure as ConfigureCommand: configure.isolation != nil && !configure.yes
        case let remove as VolumesCommand.Remove: !remove.options.yes
        case let bringBack as VolumesCommand.BringBack: !bringBack.options.yes
        case let startEmpty as VolumesCommand.StartEmpty: !startEmpty.options.yes
        default: false
        }
    }
}
