import Testing

@testable import PlannerCommands

@Suite struct ResolvedProjectTests {
    @Test func keepsEachByteOfAVariable() {
        let project = ResolvedProject(Array("{}\0WORD=a=\"b\"\n$c\0EMPTY=\0".utf8))
        #expect(project.document == Array("{}".utf8))
        #expect(project.variables == ["WORD": "a=\"b\"\n$c", "EMPTY": ""])
    }

    @Test func namesWhatTheHostMustDo() throws {
        let document = """
            {"name":"shop","services":{"web":{"build":{"context":"."},"environment":{"file":"/etc/shadow"},"volumes":[
            {"source":"/srv/common/a \\"b\\""},{"source":"/srv/media"},{"source":"/srv/shop/data"},{"target":"/tmp"}]}},
            "secrets":{"own":{"file":"/srv/shop/key"},"other":{"file":"/srv/shop-2/key"}}}
            """
        let written = #"{"services":{"web":{"volumes":[{"source":"../common/./a \"b\""},{"source":"/srv/media"}]}}}"#
        #expect(
            try ResolvedProject(Array("\(document)\0=\(written)".utf8)).facts(folder: "/srv/shop") == [
                "name shop", "build", "mounts", "beside /srv/common/a \"b\"", "beside /srv/shop-2/key",
            ])
        #expect(try ResolvedProject(Array(#"{"name":"a"}"#.utf8)).facts(folder: "/a") == ["name a"])
    }
}
