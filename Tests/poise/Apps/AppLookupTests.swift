import Runtime
import Testing

@testable import poise

@Suite struct AppLookupTests {
    private let names = ["db.shop", "db.blog", "web.shop", "cache", "cache.shop", "agent-attic.watch"]

    @Test(
        arguments: [
            ("web", nil, "web.shop"), ("WEB.Shop", nil, "web.shop"), ("db", "blog", "db.blog"),
            ("web", "blog", "web.shop"),
            ("db.shop", "blog", "db.shop"), ("cache", "shop", "cache"), ("we", nil, nil), ("", nil, nil),
        ] as [(String, String?, String?)])
    func findsTheAppThatIsMeant(word: String, project: String?, meant: String?) throws {
        #expect(try AppLookup.name(word, among: names, project: project) == meant)
    }

    @Test(arguments: [nil, "watch"]) func neverGuessesBetweenProjects(project: String?) {
        #expect(throws: InputError("several apps are called `db`", "use one of db.blog, db.shop")) {
            try AppLookup.name("db", among: names, project: project)
        }
    }

    @Test(arguments: [("web", 1, "web"), ("web", 2, "web-2"), ("web.shop", 3, "web-3.shop")])
    func anIndexNamesAReplica(word: String, index: Int, meant: String) throws {
        #expect(try ReplicaOption.parse(["--index", "\(index)"]).name(of: word) == meant)
    }

    @Test func suggestsACloseName() {
        #expect(AppLookup.unknown("cahce", among: names).remedy == "did you mean cache or cache.shop?")
        #expect(AppLookup.unknown("agent", among: names).remedy == "did you mean agent-attic.watch?")
        #expect(
            AppLookup.unknown("\u{1B}[2J", among: names)
                == InputError("there is no app `?[2j`", "`poise ps` lists the apps"))
    }
}
