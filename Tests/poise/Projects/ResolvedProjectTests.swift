import Compose
import Runtime
import Testing
import Transport

@testable import poise

@Suite struct ResolvedProjectTests {
    @Test func keepsEachByteOfAVariable() {
        let project = ResolvedProject(Array("{}\0WORD=a=\"b\"\n$c\0EMPTY=\0".utf8))
        #expect(project.document == Array("{}".utf8))
        #expect(project.variables == ["WORD": "a=\"b\"\n$c", "EMPTY": ""])
    }

    @Test func namesWhatTheHostMustDo() throws {
        let document = """
            {"name":"shop","services":{"web":{"build":{"context":"."},"environment":{"file":"/etc/shadow"},"volumes":[
            {"source":"/srv/common/a \\"b\\""},{"source":"/srv/media"},{"target":"/tmp"},
            {"source":"/srv/shop/data","target":"/data"},{"source":"/srv/shop/html","read_only":true}]}},
            "secrets":{"own":{"file":"/srv/shop/key"},"other":{"file":"/srv/shop-2/key"}}}
            """
        let written = #"{"services":{"web":{"volumes":[{"source":"../common/./a \"b\""},{"source":"/srv/media"}]}}}"#
        let facts = try ResolvedProject(Array("\(document)\0=\(written)".utf8)).facts(folder: "/srv/shop")
        #expect(facts.name == "shop" && facts.builtImages == ["web": "shop-web"] && facts.mountsOwnFiles)
        #expect(
            facts.written.map(\.line) == [
                "web.shop\tshop.srv.common.a__b_\t\t/srv/common/a \"b\"", "web.shop\tshop.data\t/data\t/srv/shop/data",
            ])
        #expect(facts.beside == ["/srv/common/a \"b\"", "/srv/shop-2/key"])
        let empty = try ResolvedProject(Array(#"{"name":"a"}"#.utf8)).facts(folder: "/a")
        #expect(empty == ProjectFacts(name: "a", images: [], builtImages: [:], beside: [], mountsOwnFiles: false))
    }

    @Test func aBuildReadsTheCopyOfTheFolderAndNothingBesideIt() throws {
        func project(in folder: String, library: String) -> ResolvedProject {
            let document = """
                {"services":{"web":{"build":{"context":"\(folder)","dockerfile":"Dockerfile","args":{"A":"/shop"},
                "additional_contexts":{"base":"docker-image://a","lib":"\(folder)\(library)"},
                "secrets":[{"source":"key"}]}}},"secrets":{"key":{"file":"\(folder)/key"},"other":{"file":"/key"}}}
                """
            return ResolvedProject(Array(document.utf8))
        }
        let moved = try project(in: "/shop", library: "/lib").forBuild(at: "/tmp/a", insteadOf: "/shop")
        #expect(moved == (try project(in: "/tmp/a", library: "/lib").forBuild(at: "/tmp/a", insteadOf: "/tmp/a")))
        #expect(moved.contains("/tmp/a/key"))
        #expect(throws: InputError.self) {
            try project(in: "/shop", library: "-2").forBuild(at: "/tmp/a", insteadOf: "/shop")
        }
    }

    @Test func aLargeRangeOfPortsIsOneEntryAgain() throws {
        let entries = (1_000...1_300).map { #"{"target":\#($0),"published":"\#($0)","protocol":"udp"}"# }
        let ports = (entries + [#"{"target":80,"published":"8080"}"#]).joined(separator: ",")
        let project = ResolvedProject(Array(#"{"services":{"turn":{"image":"a","ports":[\#(ports)]}}}"#.utf8))
        let app = try ComposeFile(name: "compose.yaml", bytes: project.document).read().apps[0]
        #expect(app.ports.map(\.publishedPort) == ["1000-1300/udp", "8080/tcp"])
    }

    @Test(arguments: [#"{"auth":"YW5uOmE6Yg=="}"#, #"{"ServerURL":"nas","Username":"ann","Secret":"a:b"}"#])
    func aLoginIsTheSameFromTheFileAndFromAHelper(stored: String) throws {
        let project = ResolvedProject(Array("{}\0login:nas:5000=\(stored)".utf8))
        let login = try JSON.decode(DockerLogin.self, from: Array(try #require(project.logins["nas:5000"]).utf8))
        #expect(try login.credentials(for: "nas") == #"{"serveraddress":"nas","username":"ann","password":"a:b"}"#)
        #expect(project.variables.isEmpty)
    }
}
