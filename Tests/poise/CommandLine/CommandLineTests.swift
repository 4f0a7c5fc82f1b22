import ArgumentParser
import Testing

@testable import poise

private func words(_ line: String) -> [String] { line.split(separator: " ").map(String.init) }

func invocation(_ line: String) throws -> Invocation { try Invocation(words(line)) }

/// The command that a line of the user means.
func typed<Command>(_ line: String, as type: Command.Type) throws -> Command {
    try #require(try invocation(line).parse() as? Command)
}

@Suite struct CommandLineTests {
    @Test(arguments: [
        ("", "status"), ("-p shop logs web", "-p shop logs web"), ("--file=a.yaml logs -f", "-f a.yaml logs -f"),
        ("--ansi never --dry-run up web", "up --dry-run web"), ("scale web=3 -d", "scale web=3 -d"),
        ("--host pi@attic -p shop exec -it db sh -p x -- -- -abc", "-p shop exec -it db sh -p x -- -- -abc"),
    ])
    func passesTheWordsAfterTheVerbOnUnchanged(line: String, passed: String) throws {
        #expect(try invocation(line).arguments() == words(passed))
    }

    @Test func anotherProcessGetsWhatWasRead() throws {
        var first = try invocation("-p shop up site.yaml web")
        first.handover = Handover(
            project: .init(folder: "/it's \"a\"", place: ".", file: "site.yaml"), files: ["site.yaml"],
            removal: .init(project: "shop"), variables: ["A": "-x\n"], card: CardLimits(freeBytes: 5, cpu: "arm64"))
        var second = try Invocation(try first.arguments())
        #expect(second.handover == first.handover && second.choice == first.choice && second.words == first.words)
        // There is no such file here, so this fails if it reads again.
        try second.prepare(try #require(try second.parse()))
        #expect(second.services(among: ["site.yaml", "web"]) == ["web"])
    }

    @Test(arguments: ["--host", "--host -oProxyCommand=x ps", "--host=-oProxyCommand=x ps", "-f"])
    func refusesAnOptionWithoutItsValue(line: String) { #expect(throws: (any Error).self) { try invocation(line) } }

    @Test(arguments: ["-p shop uninstall", "-f a.yaml backup a.tar"])
    func refusesAProjectForACommandThatWouldIgnoreIt(line: String) {
        #expect(throws: ValidationError.self) { try invocation(line).parse() }
    }

    @Test(arguments: [
        (StandardInput.nothing, ["ps", "logs -f", "down", "restart web", "up -d", "attach --no-stdin web"]),
        (.nothing, ["rollback -y", "volumes", "exec -d db true", "run --interactive=false db", "rm -f"]),
        (.answers, ["rollback", "volumes prune", "rm", "configure --isolation on"]),
        (.data, ["up -", "-f - up", "up --file=/dev/stdin", "exec db psql", "restore --site --yes", "exec db ls -d"]),
        (.data, ["cp - db:/a", "load -", "exec db x --interactive=false", "backups add sftp://nas/a"]),
    ])
    func leavesTheRestOfAScriptAlone(input: StandardInput, lines: [String]) throws {
        for line in lines {
            let typed = try invocation(line)
            #expect(StandardInput(of: try #require(try typed.parse()), typed) == input, "\(line)")
        }
    }

    @Test(arguments: [
        ("yes\n", "yes\n"), ("yes", "yes"), ("Y\r\nno\necho next\n", "Y\r\nno\n"), ("\nyes\n", ""),
        ("yes | rm x\n", ""),
        ("", ""),
    ])
    func takesOnlyAnswersFromAPipe(input: String, taken: String) {
        #expect(PipedAnswers.leading(in: Array(input.utf8)) == Array(taken.utf8))
    }

    @Test func fillsInWhatTheShellKnows() throws {
        var line = try invocation("exec -e SET -e UNSET --env=A=b -i=false db env -e SET -i=false")
        line.handover.variables = ["SET": "1"]
        let session = try #require(try line.parse() as? ExecCommand).process.session(.exec, of: "db", line)
        #expect(session.environment == ["SET=1", "A=b"] && session.command == words("env -e SET -i=false"))
        let mounts = ["./d:/d", "..:/up", ".name:/n"].map { RunOnceCommand.absolute($0, in: "/a/b") }
        #expect(mounts == ["/a/b/d:/d", "/a:/up", ".name:/n"])
    }

    @Test(arguments: ["up -", "up --image=redis --name db", "down db.shop", "-p shop down", "down -p=shop -v", "ps"])
    func needsNoDockerCompose(line: String) throws {
        var typed = try invocation(line)
        try typed.prepare(try #require(try typed.parse()))
        #expect(typed.handover.isEmpty && typed.choice.name == (line.contains("-p") ? "shop" : nil))
    }

    @Test func takesAWordForAFileOnlyIfThatExists() throws {
        var line = try invocation("-f first up site web --on pi2 --pull always --project=shop --file=a b.yaml")
        let up = try #require(try line.parse() as? UpCommand).up
        let choice = line.choose(up.compose.choice.value, among: up.compose.arguments) { $0 == "site" }
        #expect(choice == ProjectChoice(files: ["first", "site", "a", "b.yaml"], name: "shop"))
        #expect(line.services(among: up.compose.arguments) == ["web"] && up.options.on == "pi2")
    }

    @Test(arguments: [
        ("web", DeploymentOptions.Pull?.none), ("--pull web", .always), ("web --pull", .always),
        ("--pull -d web", .always), ("--pull never web", .never), ("--pull=missing web", .missing),
    ])
    func takesPullWithAndWithoutAValue(line: String, policy: DeploymentOptions.Pull?) throws {
        let up = try typed("up \(line)", as: UpCommand.self).up
        #expect(up.options.pull == policy && up.compose.arguments == ["web"])
    }

    @Test func aMistypedPolicyPullsNothing() throws {
        var line = try invocation("up - --pull=nevr")
        let command = try #require(try line.parse())
        #expect(throws: ValidationError.self) { try line.prepare(command) }
    }

    @Test func scaleAndDiffAreUp() throws {
        let scale = try typed("scale web=3 -d", as: ScaleCommand.self).up.compose
        #expect(scale.arguments == ["web"] && scale.scale.map(\.count) == [3])
        #expect(try typed("diff", as: DiffCommand.self).up.options.dryRun)
    }

    @Test func buildPassesUnknownFlagsToDockerCompose() throws {
        let line = try invocation("build --no-cache --build-arg A=1 web -q -m 1g --pull -p shop")
        let build = try #require((try line.parse() as? BuildCommand)?.imageBuild(line))
        #expect(build.services == ["web"])
        #expect(build.flags == words("--no-cache -q --pull --memory 1g --build-arg A=1"))
    }

    @Test func leavesTheWordsAfterAnAppToThatApp() throws {
        #expect(try typed("exec -e A=1 db ls -h", as: ExecCommand.self).process.words == words("db ls -h"))
        #expect(try invocation("exec -h db").parse() == nil)
    }

    @Test(arguments: [
        ("up --watch", "up --watch is not possible"), ("--dry-run down", "down --dry-run is not possible"),
        ("run -p 80:80 web", "run -p is not possible"), ("top --dry-run", "top --dry-run is not possible"),
        ("up --resolved . /a compose.yaml -- web", "your copy of poise is older"),
        ("down --resolved . /a compose.yaml --", "your copy of poise is older"),
        ("load - --built web", "your copy of poise is older"),
    ])
    func explainsFlagsOfOtherPrograms(line: String, reason: String) {
        let failure = #expect(throws: Failure.self) {
            var typed = try invocation(line)
            try typed.prepare(try #require(try typed.parse()))
        }
        #expect(failure?.description.contains(reason) == true)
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
        #expect(project.builtServices(among: ["web"]) == ["init", "web"])
        #expect(project.builtServices(among: ["web"], withDependencies: false) == ["web"])
        #expect(project.builtServices(among: []) == ["init", "other", "web"])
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
