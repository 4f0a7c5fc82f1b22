import Contracts
import MigratorCore
import Runtime
import Transport

/// Finds out whether a registry has a newer image for an app.
///
/// It asks with HEAD, which Docker Hub doesn't count against its limit. The answer only says what Docker should pull, and Docker checks the
/// registry as it always does.
struct NewerImage {
    private static let types = [
        "oci.image.index.v1", "oci.image.manifest.v1", "docker.distribution.manifest.list.v2",
        "docker.distribution.manifest.v2",
    ]
    private static let redirectLimit = 5

    let images: ImageProvider
    let stateDirectory: String

    /// - Parameters:
    ///   - age: hours that it must be old.
    ///   - now: milliseconds since 1970.
    /// - Returns: the image if the app should get it, and what was found, for people.
    func find(for app: AppSpecification, besides rejected: ImageDigests?, age: UInt16, now: Int64) async throws -> (
        ImageDigests?, String
    ) {
        let reference = ImageReference(app.image)
        guard reference.digest == nil, let tag = reference.tag else {
            return (nil, "its file names one image by its digest")
        }
        let digest = try await self.digest(of: reference, tag)
        if digest == app.imageDigests?.registry { return (nil, "it has the newest image") }
        if digest == rejected?.registry { return (nil, "the newest image has failed before") }
        let exact = reference.with(digest: digest)
        try await images.pull(exact)
        guard let image = try await images.docker.image(exact.pullName) else {
            throw Problem(404, "no-image", "the image was just removed")
        }
        try images.cleaner.add(image.Id)
        let found = ImageDigests(
            content: ImageIdentity(image).digest, registry: digest, architectures: app.imageDigests?.architectures)
        // Only the image of another processor has changed.
        if found.content == app.imageDigests?.content { return (nil, "it has the newest image") }
        if found.content == rejected?.content { return (nil, "the newest image has failed before") }
        guard try await self.age(of: image, for: app, at: now) >= Int64(age) * 3_600_000 else {
            return (nil, "the newest image is not \(age) hours old yet")
        }
        return (found, "it has found a newer image")
    }

    /// In milliseconds.
    private func age(of image: DockerImage, for app: AppSpecification, at now: Int64) async throws -> Int64 {
        func date(_ image: DockerImage?) -> Int64? {
            image?.Created.flatMap(RFC3339.nanoseconds).map { $0 / 1_000_000 }
        }
        var present: DockerImage?
        if let id = try await images.id(of: NeededImage(name: app.image, digests: app.imageDigests)) {
            present = try await images.docker.image(id)
        }
        let file = StateFile("image-sightings.json", in: stateDirectory)
        let stored = try file.read { try JSON.decode(ImageSightings.self, from: $0) }
        var sightings = stored ?? ImageSightings()
        let age = sightings.observe(
            ImageIdentity(image).digest, named: app.image, built: date(image), previousBuild: date(present), at: now)
        if sightings != stored { try file.write(try JSON.encode(sightings)) }
        return age
    }

    /// Only Docker gets a password, because it checks the registry's certificate.
    private func digest(of image: ImageReference, _ tag: String) async throws -> String {
        struct Distribution: Decodable {
            struct Entry: Decodable { var digest: String }
            var Descriptor: Entry
        }
        do { return try await publicDigest(of: image, tag) } catch let refusal as Problem {
            guard let login = await images.login(image) else { throw refusal }
            let path = "/distribution/\(ClientRequest.escaped(image.pullName))/json"
            do {
                let answer = try await images.docker.call("GET", path, login: login, timeout: .seconds(120))
                return try answer.decode(Distribution.self).Descriptor.digest
            } catch let problem as Problem { throw ImageProvider.explain(problem, of: image) }
        }
    }

    private func publicDigest(of image: ImageReference, _ tag: String) async throws -> String {
        var host = image.registry
        var parts = Array(image.repository.trimmingPrefix(host + "/").split(separator: "/").map(String.init))
        if host == ImageReference.defaultRegistry {
            (host, parts) = ("registry-1.docker.io", parts.count == 1 ? ["library"] + parts : parts)
        }
        let path = "/v2/\(ClientRequest.escaped(parts.joined(separator: "/")))/manifests/\(ClientRequest.escaped(tag))"
        var request = try Self.request("HEAD", "https://\(host)\(path)")
        request.headers = [("Accept", Self.types.map { "application/vnd.\($0)+json" }.joined(separator: ", "))]
        var answer: ClientResponse
        do { answer = try await images.client.send(request) } catch let error as HTTPClientError {
            // Docker may know it as a registry without TLS.
            request.endpoint = try Endpoint(parsing: host, defaultPort: 80)
            guard let plain = try? await images.client.send(request) else { throw error }
            answer = plain
        }
        answer = try await follow(answer, to: request)
        guard answer.status == 200, let digest = answer.headers["docker-content-digest"] else {
            let reasons = [
                429: "limits the requests of this network", 404: "has no such image",
                401: "wants a password: run `docker login \(image.registry)` and then `poise up`",
            ]
            throw Problem(
                502, "registry-failed", "\(host) \(reasons[answer.status] ?? "answers with status \(answer.status)")")
        }
        try ImageDigests(content: .zero, registry: digest).validate()
        return digest
    }

    /// Follows redirects, and gets a token for each server that asks for one.
    private func follow(_ answer: ClientResponse, to first: ClientRequest) async throws -> ClientResponse {
        var request = first
        var answer = answer
        var redirects = 0
        while true {
            if answer.status == 401, let token = try await token(for: answer.headers["www-authenticate"] ?? "") {
                request.headers = first.headers + [(name: "Authorization", value: "Bearer \(token)")]
                answer = try await images.client.send(request)
            }
            guard (300..<400).contains(answer.status), let location = answer.headers["location"] else { return answer }
            redirects += 1
            guard redirects <= Self.redirectLimit else {
                throw Problem(
                    502, "registry-failed", "\(first.endpoint) redirects more than \(Self.redirectLimit) times")
            }
            request = try Self.redirect(request, to: location)
            answer = try await images.client.send(request)
        }
    }

    /// The request that a header `Location` asks for. A token stays with its scheme, host and port.
    static func redirect(_ request: ClientRequest, to location: String) throws -> ClientRequest {
        var location = String(location.prefix { $0 != "#" })
        if location.hasPrefix("//") {
            let scheme = if case .https = request.endpoint { "https:" } else { "http:" }
            location = scheme + location
        }
        var next = request
        if location.hasPrefix("https://") || location.hasPrefix("http://") {
            next = try Self.request(request.method, location)
        } else if location.hasPrefix("/") {
            next.path = location
        } else {
            next.path = "\(DataFolders.parent(String(request.path.prefix { $0 != "?" })))/\(location)"
        }
        let isSameOrigin = next.endpoint == request.endpoint
        next.headers = request.headers.filter { isSameOrigin || $0.name != "Authorization" }
        return next
    }

    /// - Parameter challenge: such as `Bearer realm="https://…/token",service="…",scope="…"`.
    private func token(for challenge: String) async throws -> String? {
        struct Answer: Decodable { var token: String? }
        let pieces = challenge.split(separator: "\"", omittingEmptySubsequences: false)
        func value(_ name: String) -> String? {
            zip(pieces, pieces.dropFirst()).first { $0.0.hasSuffix("\(name)=") }.map { String($1) }
        }
        guard challenge.hasPrefix("Bearer"), let realm = value("realm") else { return nil }
        let query = ["service", "scope"].compactMap { name in value(name).map { "\(name)=\(ClientRequest.escaped($0))" }
        }
        let answer = try await images.client.send(try Self.request("GET", "\(realm)?\(query.joined(separator: "&"))"))
        return (try? answer.successful().decode(Answer.self))?.token
    }

    private static func request(_ method: String, _ url: String) throws -> ClientRequest {
        let (rest, hasTLS) = (url.drop { $0 != "/" }.dropFirst(2), url.hasPrefix("https:"))
        var endpoint = try Endpoint(parsing: String(rest.prefix { $0 != "/" }), defaultPort: hasTLS ? 443 : 80)
        if hasTLS, case .tcp(let host, let port) = endpoint { endpoint = .https(host: host, port: port) }
        var request = ClientRequest(method, endpoint, String(rest.drop { $0 != "/" }), timeout: .seconds(60))
        (request.connectTimeout, request.verifiesCertificate) = (ClientRequest.internetConnectTimeout, false)
        return request
    }
}
