import Glibc
import Runtime
import Transport

/// Builds a project's images on this computer for a device, and sends the layers that the device lacks.
struct ImageDelivery {
    static let flag = "--build-here"

    /// An image in the manifest.json of `docker save`.
    struct SavedImage: Decodable {
        var config: String
        /// The files of its layers, from the lowest up.
        var files: [String]

        enum CodingKeys: String, CodingKey { case config = "Config", files = "Layers" }
    }

    let project: DeliveredProject
    let connection: Connection

    /// Of each image, from the lowest up.
    static func layers(of images: [String]) -> [[String]] {
        let question = Docker.program(["image", "inspect", "-f", "{{json .RootFS.Layers}}"] + images)
        return ((try? question.result(quietly: true))?.lines ?? []).compactMap {
            try? JSON.decode(from: Array($0.utf8))
        }
    }

    /// The files that `docker load` doesn't read. Docker knows a layer only together with all below it.
    ///
    /// - Parameter present: the layers of the device's images.
    static func needlessFiles(of images: [(files: [String], layers: [String])], besides present: [[String]]) -> Set<
        String
    > {
        var (known, needed) = (Set<String>(), Set<String>())
        for image in images {
            let common = present.map { zip($0, image.layers).prefix { $0 == $1 }.count }.max() ?? 0
            known.formUnion(image.files.prefix(common))
            needed.formUnion(image.files.dropFirst(common))
        }
        return known.subtracting(needed)
    }

    /// - Parameters:
    ///   - words: those of `build` or `up`.
    ///   - isForNextUp: true for `build`, whose flags are for Docker Compose.
    func deliver(for words: [String], isForNextUp: Bool) async throws {
        let withoutOthers = isForNextUp && !words.contains("--with-dependencies") ? ["--no-deps"] : []
        let services = try project.builtServices(for: words + withoutOthers)
        guard !services.isEmpty || isForNextUp else { return }
        guard case .introduced(let device) = try connection.introduce([Introduction.layersFlag]),
            let platform = device.platform
        else {
            throw Failure(
                "\(connection.destination) doesn't tell its CPU: see poise doctor. \(Self.flag) needs a Poise "
                    + "newer than 0.3 there"
            )
        }
        try project.compose(["build"] + (isForNextUp ? words : services)) {
            $0.setting(["DOCKER_DEFAULT_PLATFORM": platform]).with(output: .file(STDERR_FILENO))
        }
        let images = Set(services.compactMap { project.facts.builtImages[$0] }).sorted()
        guard !images.isEmpty, !words.contains("--dry-run") else { return }
        for image in images {
            let built =
                Docker.program("image", "inspect", "-f", "{{.Os}}/{{.Architecture}}", image).answer ?? "no platform"
            guard built == platform else {
                throw Failure(
                    "\(image) was built for \(built), and \(device.name) is \(platform): build it there, without "
                        + "\(Self.flag)"
                )
            }
        }
        try await Files.withTemporaryFolder(in: "/var/tmp") { scratch in
            let folder = "\(scratch)/images"
            try Files.makeFolder(folder)
            try Status.check(try Docker.program(["save"] + images).pipe(into: Program("tar", "-x", "-C", folder)))
            let needless = Self.needlessFiles(of: try Self.contents(of: folder), besides: device.layers ?? [])
            let load = connection.line(["load", "-", "--built"] + (isForNextUp ? images : []))
            do { try send(folder, without: needless, to: device.name, by: load) } catch let status as Status
                where !needless.isEmpty && status.code != Connection.failed
            {
                // The device may have just removed an image, or keep its layers in another form.
                try send(folder, without: [], to: device.name, by: load)
            }
        }
    }

    private static func contents(of folder: String) throws -> [(files: [String], layers: [String])] {
        try JSON.decode([SavedImage].self, from: Files.bytes(of: "\(folder)/manifest.json") ?? []).map { image in
            let config = try JSON.decode(Document.self, from: Files.bytes(of: "\(folder)/\(image.config)") ?? [])
            // Older engines store a layer that comes twice as a link.
            let files = image.files.map {
                String(Files.resolved("\(folder)/\($0)").dropFirst(Files.resolved(folder).count + 1))
            }
            return (files, config["rootfs"]?["diff_ids"]?.texts ?? [])
        }
    }

    private func send(_ folder: String, without needless: Set<String>, to device: String, by load: String) throws {
        let archive = "\(folder).tar.gz"
        try Program(["tar", "-czf", archive, "-C", folder] + needless.map { "--exclude=./\($0)" } + ["."]).run()
        let kilobytes = (Files.status(of: archive)?.st_size ?? 0) / 1_000
        let size = kilobytes < 10_000 ? "\(kilobytes) kB" : "\(kilobytes / 1_000) MB"
        Terminal.note("Sending \(size) to \(device)" + (needless.isEmpty ? "" : ", which has the other layers"))
        try connection.run(load, sending: archive, output: .nothing)
    }
}
