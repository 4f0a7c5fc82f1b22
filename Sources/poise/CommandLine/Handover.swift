import ArgumentParser
import Transport

/// What `poise` has read as the user. The process that goes on, after `sudo` or SSH, gets it as JSON in the option
/// `--handover`, together with the unchanged command line.
///
/// The portable client, compose/install/poise, writes it too. So fields are only added, and all are optional.
struct Handover: Codable, Equatable {
    /// Where the project is that Docker Compose has read.
    struct Project: Codable, Equatable {
        /// The project's folder as the user sees it, and where the device has its files.
        var folder, place: String
        /// The first Compose file, whose lines errors name.
        var file: String
        /// The path of the ``ResolvedProject``; nil for the standard input. It has passwords, so it is no argument.
        var document: String?
        /// True if the client has built its images, and the device has loaded them.
        var hasImages: Bool?
    }

    var project: Project?
    /// Those of the command's arguments that name Compose files, and no services.
    var files: [String]?
    /// For `down` and `rm`: what the Compose file has.
    var removal: RemovalScope.File?
    /// For `-e NAME`: the user's values. A name without one is left out.
    var variables: [String: String]?
    /// For `run -v ./data:/data`: the user's working directory.
    var folder: String?
    /// For `invite --card`: the card is in the client, which takes its files from the standard output.
    var card: CardLimits?
    /// For `load`: the images that the client has built for the next `up`.
    var builtImages: [String]?
    /// For a repeated `up`, `start` or `restart`: the user has agreed to `--replace-files`.
    var replacesFiles: Bool?
    /// For `checkout` and `volumes copy`: the name of the client's folder. The client takes the files from the standard
    /// output.
    var checkoutName: String?

    var isEmpty: Bool { self == Handover() }

    var arguments: [String] { get throws { ["--handover", String(decoding: try JSON.encode(self), as: UTF8.self)] } }
}

extension Handover: ExpressibleByArgument {
    init?(argument: String) {
        guard let handover = try? JSON.decode(Handover.self, from: Array(argument.utf8)) else { return nil }
        self = handover
    }
}
