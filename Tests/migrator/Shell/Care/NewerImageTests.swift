import Testing
import Transport

@testable import migrator

@Suite struct NewerImageTests {
    @Test(arguments: [
        ("/other?a=b#c", "https://images.test:443/other?a=b", true),
        ("2", "https://images.test:443/v2/wiki/manifests/2", true),
        ("https://images.test/other", "https://images.test:443/other", true),
        ("https://mirror.test/other", "https://mirror.test:443/other", false),
        ("//mirror.test/other", "https://mirror.test:443/other", false),
        ("https://images.test:444/other", "https://images.test:444/other", false),
        ("http://images.test:443/other", "images.test:443/other", false),
    ])
    func aTokenStaysWithItsServer(_ location: String, _ target: String, _ hasToken: Bool) throws {
        var request = ClientRequest("HEAD", .https(host: "images.test", port: 443), "/v2/wiki/manifests/1")
        request.headers = [("Accept", "*/*"), ("Authorization", "Bearer secret")]
        let next = try NewerImage.redirect(request, to: location)
        #expect("\(next.method) \(next.endpoint)\(next.path)" == "HEAD \(target)")
        #expect(next.headers.map(\.name) == (hasToken ? ["Accept", "Authorization"] : ["Accept"]))
    }
}
