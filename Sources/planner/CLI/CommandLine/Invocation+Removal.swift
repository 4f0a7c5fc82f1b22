import Transport

/// `down` and `rm` remove only what the Compose file has. The device may not see that file, so it gets options that
/// describe it: see `RemovalScope.File`.
extension Invocation {
    /// Nil for another command, and for one that has these options already.
    func removalArguments(isFile: (String) -> Bool) throws(Failure) -> ProjectArguments? {
        let skipped = ["--file-project", "--resolved", "--help", "-h"]
        let names = words.map { String($0.prefix { $0 != "=" }) }
        guard ["down", "rm"].contains(verb), !names.contains(where: skipped.contains) else { return nil }
        let own = words.map { word -> String in
            if word.hasPrefix("-p=") { return "--project" + word.dropFirst(2) }
            return verb == "rm" && word == "-f" ? "--force" : word
        }
        return try ProjectArguments(choice + own) { verb == "down" && isFile($0) }
    }

    mutating func limitRemovalToFile() throws {
        guard let arguments = try removalArguments(isFile: Files.isFile) else { return }
        if arguments.files.isEmpty {
            // As with Docker Compose, a name without a file means the whole project.
            if let project = arguments.project {
                choice = []
                words = ["--project", project] + arguments.words
                return
            }
            let names = arguments.services
            // The whole name of an app needs no file.
            if !names.isEmpty, UserProject.nearestFile == nil || names.allSatisfy({ $0.contains(".") }) { return }
        }
        var project = try UserProject(arguments.options + arguments.files.flatMap { ["-f", $0] })
        project.arguments.words = arguments.words
        let document = try project.document()
        choice = []
        words = Self.options(describing: document, inactive: try project.inactiveServices(in: document))
        words += arguments.words
    }

    /// - Parameter document: as `docker compose config` prints it, with only the volumes that its services use.
    static func options(describing document: Document, inactive: [String]) -> [String] {
        let name = document["name"]?.text ?? ""
        var options = inactive.map { "--file-inactive=\($0)" }
        for (service, settings) in document["services"]?.entries ?? [:] {
            options.append("--file-service=\(service)")
            for mount in settings["volumes"]?.elements ?? [] where mount["type"]?.text == "volume" {
                guard mount["source"] == nil, let target = mount["target"]?.text else { continue }
                options.append("--file-anonymous=\(service):\(target)")
            }
        }
        for volume in (document["volumes"]?.entries ?? [:]).values {
            let isOwn = volume["external"] == nil || volume["external"] == Document.truth(false)
            if isOwn, let name = volume["name"]?.text { options.append("--file-volume=\(name)") }
        }
        return ["--project", name, "--file-project", name] + options.sorted()
    }
}

extension ProjectArguments {
    /// The name that the user has given it.
    var project: String? {
        Array(zip(options, options.dropFirst())).last { ["-p", "--project-name"].contains($0.0) }?.1
    }
}
