import PlannerCommands
import Testing

@testable import poise

private func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

@Suite struct CommandLineTests {
    @Test(arguments: [
        ("", "status"), ("-p shop logs web", "-p shop logs web"), ("--file=a.yaml up -d", "up --file a.yaml -d"),
        ("--ansi never --dry-run up web", "up --dry-run web"), ("scale web=3 -d", "up --scale web=3 web -d"),
        ("--host pi@attic -p shop exec db sh -p x", "-p shop exec db sh -p x"),
    ])
    func putsOptionsWhereTheCommandTakesThem(typed: String, meant: String) throws {
        #expect(try Invocation(words(typed)).arguments == words(meant))
    }

    @Test(arguments: ["--host", "--host -oProxyCommand=x ps", "--host= ps", "-f"])
    func refusesAnOptionWithoutItsValue(typed: String) {
        #expect(throws: Failure.self) { try Invocation(words(typed)) }
    }

    @Test(arguments: [
        (Invocation.Input.nothing, ["ps", "logs -f", "down", "restart web", "up -d", "attach --no-stdin web"]),
        (.nothing, ["rollback -y", "volumes", "exec -d db true", "run --interactive=false db"]),
        (.answers, ["rollback", "volumes prune"]),
        (.data, ["up -", "up --file=/dev/stdin", "exec db psql", "restore --site --yes", "exec db ls -d"]),
    ])
    func leavesTheRestOfAScriptAlone(input: Invocation.Input, lines: [String]) throws {
        for typed in lines { #expect(try Invocation(words(typed)).input == input, "\(typed)") }
    }

    @Test(arguments: [
        ("yes\n", "yes\n"), ("yes", "yes"), ("Y\r\nno\necho next\n", "Y\r\nno\n"), ("\nyes\n", ""),
        ("yes | rm x\n", ""),
        ("", ""),
    ])
    func takesOnlyAnswersFromAPipe(input: String, taken: String) {
        #expect(PipedAnswers.leading(in: Array(input.utf8)) == Array(taken.utf8))
    }

    @Test(arguments: [
        ("exec -e SET -e UNSET --env=A=b db env -e SET", "-e SET=1 --env A=b db env -e SET"),
        (
            "run -v ./d:/d --volume=..:/up -v .name:/n --entrypoint=-x db",
            "-v /a/b/d:/d --volume /a:/up -v .name:/n --entrypoint=-x db"
        ),
    ])
    func fillsInWhatTheShellKnows(typed: String, completed: String) throws {
        var invocation = try Invocation(words(typed))
        invocation.completeProcessOptions(variable: { $0 == "SET" ? "1" : nil }, folder: "/a/b")
        #expect(invocation.words == words(completed))
    }

    @Test(arguments: [
        ("up web", true), ("up -", false), ("up --image=redis --name db", false), ("down", false), ("ps", false),
    ])
    func knowsWhenDockerComposeMustRead(typed: String, reads: Bool) throws {
        #expect(try Invocation(words(typed)).isForCompose == reads)
    }

    @Test(arguments: [
        ("-f a.yaml rm -f old", "a.yaml", ""), ("down -t 3 old", "old", ""), ("down -p=shop -v", "", "shop"),
        ("-p shop -f a.yaml down", "a.yaml", "shop"), ("rm --project-name shop", "", "shop"),
    ])
    func findsTheFileOfARemoval(typed: String, file: String, project: String) throws {
        let found = try Invocation(words(typed)).removalArguments { $0 == "old" }
        #expect(found?.files.joined() == file)
        #expect((found?.project ?? "") == project)
    }

    @Test func takesAWordForAFileOnlyIfThatExists() throws {
        let typed = words("site web --on pi2 --pull always --project=shop -f a --pull=missing")
        let arguments = try ProjectArguments(typed) { $0 == "site" }
        #expect(arguments.files == ["site", "a"] && arguments.options == ["-p", "shop"])
        #expect(arguments.words == words("web --on pi2 --pull") && arguments.services == ["web"])
    }

    @Test func leavesTheWordsAfterAnAppToThatApp() throws {
        let exec = try Help.command(named: "exec")
        #expect(try !Invocation(words("exec -e A=1 db ls -h")).asksForHelp(of: exec))
        #expect(try Invocation(words("exec -h db")).asksForHelp(of: exec))
        #expect(throws: Failure.self) { try Invocation(words("up --watch")).asksForHelp(of: Help.command(named: "up")) }
    }

    @Test(arguments: [("dcotor", ["doctor"]), ("delete", ["down"]), ("undr", ["undrain"]), ("xyzzy", []), ("", [])])
    func suggestsTheNearestCommands(typed: String, meant: [String]) {
        #expect(Help.nearestCommands(to: typed) == meant)
    }

    @Test(arguments: ["", "a b", "it's", "'\u{301}; exit 1", "$HOME `id` \\ \"", "two\nlines", "*", "~", "a=b"])
    func keepsAWordWholeForTheShell(word: String) throws {
        #expect(try Program("sh", "-c", "printf %s \(word.quotedForShell)").result().bytes == Array(word.utf8))
    }
}

@Suite struct UserProjectTests {
    @Test(arguments: [
        ("a: 1\r\n```\r\n", 2, "fence"), ("a:\n  b:\n  \tc: 1", 3, "tab"), ("a:\n  b:\u{A0}1", 2, "no-break space"),
    ])
    func namesTheCauseAndTheLine(text: String, line: Int, cause: String) throws {
        let mistake = try #require(UserProject.mistake(in: text))
        #expect(mistake.line == line && mistake.cause.contains(cause))
    }

    @Test func allowsANoBreakSpaceInAValue() { #expect(UserProject.mistake(in: "a: \"b\u{A0}c\" # \u{A0}") == nil) }

    @Test func sendsNoVariableThatIsOnlyAKey() {
        let values = UserProject.values(in: Array(#"{"HOME": "/root", "environment": "WORD"}"#.utf8))
        #expect(values.contains("WORD") && !values.contains("HOME"))
    }

    @Test(arguments: [
        ("redis", "docker.io"), ("library/redis:7", "docker.io"), ("nas:5000/a", "nas:5000"), ("a.b:1", "docker.io"),
    ])
    func findsTheRegistry(image: String, registry: String) { #expect(DockerLogins.registry(of: image) == registry) }

    @Test func buildsOnlyWhatTheNamedServicesNeed() throws {
        let document = """
            {"name":"a","services":{"web":{"build":{},"depends_on":{"db":{}}},"db":{"depends_on":{"init":{}}},
            "init":{"build":{}},"other":{"build":{}}}}
            """
        let project = try DeliveredProject(Array(document.utf8), place: "/a", folder: "/a", file: "compose.yaml")
        #expect(try project.builtServices(for: words("--on other web")) == ["init", "web"])
        #expect(try project.builtServices(for: words("--no-deps web")) == ["web"])
        #expect(try project.builtServices(for: []) == ["init", "other", "web"])
    }
}

@Suite struct DeviceStepTests {
    @Test func aRefoundedClusterKeepsWhatBelongsToTheDevice() {
        let saved = SettingsFile(
            "POISE_NAME=attic\nPOISE_LABELS='a b'\nPOISE_TAG=0.3\nPOISE_PEERS=x\nPOISE_INVITATION=y")
        let new = Refounding(key: "", settings: saved).settings(
            replacing: SettingsFile("POISE_TAG=0.4\nPOISE_DATA=/srv"))
        #expect(new.text == "POISE_NAME=attic\nPOISE_LABELS='a b'\nPOISE_DATA=/srv\nPOISE_EXPECT=1\nPOISE_TAG=0.4\n")
        #expect(new["POISE_LABELS"] == "a b")
    }

    @Test(arguments: [
        ("Authorization: Bearer abc end", "Authorization: [hidden] end"),
        ("at s3://a:b@c/d now", "at s3://[hidden] now"),
        (#"exec: "sh -c secret": not found"#, "exec: [hidden]: not found"), ("a\u{1B}b", "a b"),
        ("key " + String(repeating: "a1", count: 20), "key [hidden]"),
    ])
    func aReportHidesSecrets(line: String, shown: String) { #expect(BugReport.withoutSecrets(line) == shown) }
}

@Suite struct ClientTests {
    @Test func sendsALayerThatTheDeviceHasOnlyOnAnotherBase() {
        let images = [(files: ["a", "b", "c"], layers: ["A", "B", "C"]), (files: ["d", "b"], layers: ["D", "B"])]
        #expect(ImageDelivery.needlessFiles(of: [images[0]], besides: [["A", "X", "C"], ["A", "B"]]) == ["a", "b"])
        #expect(ImageDelivery.needlessFiles(of: images, besides: [["A", "B"]]) == ["a"])
        #expect(ImageDelivery.needlessFiles(of: images, besides: []).isEmpty)
    }

    @Test func followsNewAddressesAndKeepsTheUsersDestination() {
        func introduction(_ name: String, hasKey: Bool, _ peers: [String: String]) -> Introduction {
            Introduction(name: name, cluster: "c", user: "pi", hasKey: hasKey, isWorking: true, peers: peers)
        }
        var cluster = RememberedCluster(cluster: "c", devices: [])
        cluster.learn(from: introduction("attic", hasKey: false, ["roof": "10.0.0.2", "shed": "10.0.0.3"]), at: "home")
        cluster.learn(
            from: introduction("roof", hasKey: true, ["attic": "10.0.0.1", "shed": "10.0.0.9"]), at: "pi@10.0.0.2")
        #expect(cluster.candidates(needingKey: false).map(\.destination) == ["home", "pi@10.0.0.2", "pi@10.0.0.9"])
        #expect(cluster.candidates(needingKey: true).map(\.name) == ["roof", "shed", "attic"])
    }
}
