import Runtime
import Transport

extension DockerClient {
    /// The architectures that an image exists for, sorted. Only its registry knows of others than that of the one here.
    ///
    /// - Parameter name: with a digest if the registry is to be asked.
    /// - Returns: none if nobody can tell.
    func architectures(of name: String) async throws -> [String] {
        struct Distribution: Decodable {
            struct Platform: Decodable { var architecture, os: String }
            var Platforms: [Platform]?
        }
        guard name.contains("@") else { return (try? await image(name))?.Architecture.map { [$0] } ?? [] }
        let answer = try? await call("GET", "/distribution/\(ClientRequest.escaped(name))/json")
        let platforms = try answer?.decode(Distribution.self).Platforms ?? []
        return Set(platforms.filter { $0.os == "linux" }.map(\.architecture)).sorted()
    }
}
