import ArgumentParser
import Glibc
import Runtime
import Transport

/// Builds a project's images on this computer for a device, and sends the layers that the device lacks.
struct ImageDelivery {
    static let flag = "--build-here"
    static let help = """
        On a computer outside the cluster: build there for the device's CPU, and send the layers that the device lacks.
        """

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

    func deliver(_ build: ImageBuild) async throws {
        let services = project.builtServices(among: build.services, withDependencies: build.withDependencies)
        let isForNextUp = build.flags != nil
        guard !services.isEmpty || isForNextUp else { return }
        guard case .introduced(let device) = try connection.introduce(withLayers: true),
            let platform = device.platform
        else {
            throw Failure("\(connection.destination) doesn't tell its CPU: see poise doctor")
        }
        try project.compose(["build"] + (build.flags.map { $0 + build.services } ?? services)) {
            $0.setting(["DOCKER_DEFAULT_PLATFORM": platform]).with(output: .file(STDERR_FILENO))
        }
        let images = Set(services.compactMap { project.facts.builtImages[$0] }).sorted()
        guard !images.isEmpty, !build.isDryRun else { return }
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
            try ExitCode.check(try Docker.program(["save"] + images).pipe(into: Program("tar", "-x", "-C", folder)))
            let needless = Self.needlessFiles(of: try Self.contents(of: folder), besides: device.layers ?? [])
            let load = connection.line(try Handover(builtImages: isForNextUp ? images : []).arguments + ["load", "-"])
            do { try send(folder, without: needless, to: device.name, by: load) } catch let status as ExitCode
                where !needless.isEmpty && status.rawValue != Connection.failed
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
