import Contracts
import Glibc
import Identity
import Runtime
import TestSupport
import Testing

@testable import Compose

/// Compose files as people have them, with the files beside them.
@Suite struct ProjectTests {
    private func read(
        _ text: String, in folder: TemporaryDirectory? = nil, variables: [String: String] = [:],
        profiles: Set<String> = []
    ) throws -> ComposeFile.Content {
        try ComposeFile(
            name: "shop.yaml", bytes: Array(text.utf8), project: "shop",
            folder: folder.map { ProjectFolder(path: $0.path) }, variables: variables, profiles: profiles
        ).read()
    }

    @Test func aLinkGivesAnAppNoOtherFileOfTheDevice() throws {
        let device = TemporaryDirectory()
        for name in ["shop", "shop/conf", "disk"] { mkdir(device.file(name), 0o755) }
        for name in ["shop/own", "disk/secret"] { device.write([1], name) }
        for (link, target) in [("conf/own", "../own"), ("conf/secret", "../../disk/secret"), ("data", "../disk")] {
            symlink(target, device.file("shop/\(link)"))
        }
        func content(_ name: String, knownAs path: String) throws -> [UInt8]? {
            try ProjectFolder(path: path, place: device.file("shop")).content(of: "\(path)/\(name)")
        }
        #expect(try content("conf/own", knownAs: "/laptop/shop") == [1])
        // Docker follows a mount's own link. That of another computer means nothing here.
        for name in ["conf/secret", "data/secret"] {
            #expect(try content(name, knownAs: device.file("shop")) == [1])
            #expect(try content(name, knownAs: "/laptop/shop") == nil)
        }
    }

    private func write(_ text: String, to name: String, in folder: TemporaryDirectory) {
        let parts = name.split(separator: "/")
        if parts.count > 1 { mkdir(folder.file(String(parts[0])), 0o755) }
        folder.write(Array(text.utf8), name)
    }

    @Test func servicesOfAProjectBelongTogether() throws {
        let content = try read(
            """
            services:
              Web:
                image: nginx
                container_name: shop-web
                links: [db:database]
                depends_on: {db: {condition: service_healthy, restart: true}, debug: {condition: service_started}}
                networks: {front: {aliases: [www]}, default: }
                expose: [80]
              db:
                image: postgres
                volumes: ["data:/var/lib/postgresql/data", "named:/n"]
                healthcheck: {test: pg_isready, interval: 1m30s, timeout: 500ms, retries: 5}
              debug: {image: busybox, profiles: [debug]}
            networks: {front: {driver: bridge}}
            volumes: {data: , named: {name: other}}
            """)
        let (web, database) = (content.apps[0], content.apps[1])
        #expect(content.apps.map(\.name) == ["web.shop", "db.shop"] && content.warnings == [])
        #expect(web.aliases == ["shop-web", "www"] && database.aliases == ["database"])
        #expect(web.labels[AppSpecification.containerNameLabel] == "shop-web")
        #expect(web.dependencies == [AppDependency(app: "db.shop", condition: .healthy, restarts: true)])
        #expect(database.volumes.map(\.source) == ["shop_data", "other"])
        #expect(
            database.healthCheck
                == AppHealthCheck(test: ["CMD-SHELL", "pg_isready"], interval: 90_000, timeout: 500, retries: 5))
        let all = try read("services: {a: {image: b, profiles: [x]}, c: {image: d}}", profiles: ["x"])
        #expect(all.apps.count == 2)
    }

    @Test func replicasAreAppsOfTheirOwn() throws {
        let content = try read(
            """
            services:
              worker: {image: a, deploy: {replicas: 3}, depends_on: [web]}
              web: {image: b, scale: 2, ports: ["80:80"]}
              off: {image: c, deploy: {replicas: 0}}
            """)
        #expect(content.apps.map(\.name) == ["worker", "worker-2", "worker-3", "web", "web-2"].map { "\($0).shop" })
        #expect(content.apps[1].aliases == ["worker"])
        #expect(content.apps[2].dependencies == ["web.shop", "web-2.shop"].map { AppDependency(app: $0) })
        #expect(content.apps[3].ports.count == 1 && content.apps[4].ports.isEmpty)
        #expect(
            content.warnings.isEmpty && content.apps.map(\.replicatedService) == [nil, "worker", "worker", nil, "web"])
    }

    @Test func aFileCanIncludeOthers() throws {
        let folder = TemporaryDirectory()
        write(
            "services: {db: {image: postgres, env_file: db.env, volumes: [data:/d]}}\nvolumes: {data: }",
            to: "db/compose.yaml", in: folder)
        write("PASSWORD=x", to: "db/db.env", in: folder)
        write("services: {cache: {image: '$CACHE'}}", to: "cache.yaml", in: folder)
        let text = "include: [db/compose.yaml, {path: [cache.yaml]}]\nservices: {web: {image: nginx, depends_on: [db]}}"
        let content = try read(text, in: folder, variables: ["CACHE": "redis"])
        #expect(content.apps.map(\.name) == ["web.shop", "db.shop", "cache.shop"])
        #expect(
            content.apps[1].environment == ["PASSWORD": "x"] && content.apps[1].volumes.map(\.source) == ["shop_data"])
        #expect(content.apps[2].image == "redis")
        write("include: [loop.yaml]", to: "loop.yaml", in: folder)
        for (text, problem) in [
            ("include: [gone.yaml]", "`gone.yaml` isn't in the Compose file's folder"),
            ("include: [loop.yaml]", "include each other"),
            ("include: [cache.yaml]\nservices: {cache: {image: b}}", "`cache` is also in `cache.yaml`"),
        ] {
            let error = #expect(throws: ComposeFileError.self) { try read(text, in: folder) }
            #expect("\(error!)".contains(problem), "\(error!)")
        }
    }

    @Test func aServiceCanExtendAnother() throws {
        let folder = TemporaryDirectory()
        write(
            """
            services:
              base: {image: a, command: [x, y], environment: [A=1, B=2], ports: ["1:1"], volumes: [./conf:/conf, "data:/data"]}
            """, to: "common/base.yaml", in: folder)
        write("c", to: "common/conf/c", in: folder)
        mkdir(folder.file("common/conf"), 0o755)
        let content = try read(
            """
            services:
              web:
                extends: {file: common/base.yaml, service: base}
                command: [z]
                environment: {B: 3}
                ports: ["2:2"]
                volumes: ["other:/data"]
              api: {extends: web, image: b}
            volumes: {data: , other: }
            """, in: folder)
        let (web, api) = (content.apps[0], content.apps[1])
        #expect(web.image == "a" && web.command == ["z"] && web.environment == ["A": "1", "B": "3"])
        #expect(web.ports.map(\.published) == [1, 2])
        #expect(
            web.volumes.contains { $0.source == "shop_other" } && !web.volumes.contains { $0.source == "shop_data" })
        #expect(api.image == "b" && api.environment == web.environment)
        let error = #expect(throws: ComposeFileError.self) {
            try read("services: {a: {extends: b}, b: {extends: a}, c: {extends: d}}")
        }
        #expect("\(error!)".contains("extend each other") && "\(error!)".contains("no service `d`"))
    }

    @Test func pathsBesideTheComposeFileAreNoted() throws {
        let folder = TemporaryDirectory()
        write("listen 80", to: "nginx.conf", in: folder)
        write("<html>", to: "html/index.html", in: folder)
        write("s3cret", to: "password.txt", in: folder)
        write("# comment\nA='1 2'\nB=$A$C # end\nexport D=\"x\\ny\"\nE", to: "web.env", in: folder)
        let content = try read(
            """
            services:
              web:
                image: nginx
                volumes: [./nginx.conf:/etc/nginx.conf:ro, ./html:/html, ./new:/new, /srv/media:/media, ~/x:/x, "\(folder.path)/html:/again:ro"]
                env_file: web.env
                environment: {A: own}
                secrets: [password]
                configs: [{source: motd, target: /etc/motd, mode: 0400}]
            secrets: {password: {file: password.txt}}
            configs: {motd: {content: hello $C}}
            """, in: folder, variables: ["C": "3", "E": "e", "HOME": "/home/pi"])
        let app = content.apps[0]
        #expect(app.environment == ["A": "own", "B": "1 23", "D": "x\ny", "E": "e"])
        let own = ["nginx.conf", "html", "new"].map(folder.file)
        #expect(app.volumes.map(\.source) == own + ["/srv/media", "/home/pi/x", own[1]])
        #expect(content.projectPaths == Set(own))
        #expect(app.files.map { "\($0.path) \($0.content.bytes.count)" } == ["/run/secrets/password 6", "/etc/motd 7"])
        #expect(content.contentPaths == ["web.shop": ["/run/secrets/password": folder.file("password.txt")]])
        #expect(try AppSpecification(encoded: app.encoded) == app)
    }

    /// The chain holds only so much, so larger files travel as an archive.
    @Test func largeFilesComeInAnArchive() throws {
        let folder = TemporaryDirectory()
        write(String(repeating: "x", count: 60_000), to: "large/file", in: folder)
        write("small", to: "small", in: folder)
        let packs = try ["large", "small"].map { try #require(try FilePack(of: try SyncedTree(folder.file($0)))) }
        var app = AppSpecification(name: "a", image: "b")
        app.files = zip(packs, ["/c", "/s"]).map { AppFile(packing: $0, at: $1) }
        app.files.append(AppFile(path: "/own", content: folder.read("large/file"), isChangeable: true))
        let archives = try app.archiveLargeFiles()
        #expect(app.files.map(\.path) == ["/c", "/s", "/own"] && app.files[1].archive == nil)
        #expect(app.files[0].content.bytes == packs[0].digest.bytes)
        #expect(try FilePack(encoded: try #require(app.files[0].archive.flatMap { archives[$0] })) == packs[0])
        #expect(app.files[2].archive.flatMap { archives[$0] }.flatMap(FileArchive.firstFile)?.count == 60_000)
        #expect(try AppSpecification(encoded: app.encoded) == app && app.encodedFormat == 6)
    }

    @Test(arguments: [
        ("$A ${A} $$A", "1 1 $A"), ("${B:-x} ${B-x} ${N:-x}", "x  x"), ("${N:-${A}y}", "1y"),
        ("${A:+yes}${N:+no}", "yes"),
        ("a$N", "a"),
    ]) func variablesAreReplaced(_ text: String, _ expected: String) throws {
        var variables = ComposeVariables(["A": "1", "B": ""])
        #expect(try variables.replace(in: text) == expected)
        #expect(variables.missing == (text == "a$N" ? ["N"] : []))
    }

    @Test(arguments: ["${", "${A", "$", "$(x)", "${A:b}", "${1}", "${N:?set it}"])
    func wrongVariablesAreErrors(_ text: String) {
        var variables = ComposeVariables(["A": "1"])
        #expect(throws: InputError.self) { try variables.replace(in: text) }
    }

    @Test func whatMakesNoDifferenceIsLeftOutWithAWarning() throws {
        let content = try read(
            """
            services:
              web:
                build: .
                image: nginx
                init: true
                ports: ["[::1]:8080:80", "81", "[::]:82:82", 82:82]
                logging: {driver: json-file}
                network_mode: bridge
              scanner: {image: x, network_mode: host, ports: [1:1]}
            """)
        #expect(content.apps[0].ports == [PortMapping(published: 82, target: 82)])
        #expect(content.apps[1].move == .never && content.apps[1].ports == [])
        let lines = content.warnings.map { $0.split(separator: ":")[1] }
        #expect(lines == ["3", "6", "6", "6", "9", "9"])
    }

    /// The project as `docker compose config` writes it in two of its versions.
    @Test func whatComposeHasWrittenIsRead() throws {
        let file = """
            services:
              web:
                image: nginx
                secrets: [pw]
                ports:
                  - 80:80/sctp
            """
        func document(_ mode: String, _ transport: String) -> String {
            """
            {
              "name": "shop",
              "services": {
                "web": {
                  "command": null,
                  "devices": [{"source": "/dev/ttyACM0", "target": "/dev/tty1", "permissions": "rw"}],
                  "environment": {"A": "$$5", "x-b": "1"},
                  "image": "nginx",
                  "init": true,
                  "mem_limit": "0",
                  "ports": [
                    {"mode": "ingress", "target": 80, "published": "8000-8002", "protocol": "\(transport)"}
                  ],
                  "profiles": ["more"],
                  "secrets": [{"source": "pw", "target": "/run/secrets/pw", "mode": \(mode)}],
                  "shm_size": "1048576",
                  "volumes": [
                    {"type": "volume", "source": "films", "target": "/films", "volume": {}},
                    {"type": "volume", "source": "photos", "target": "/photos", "volume": {}},
                    {"type": "tmpfs", "target": "/run", "tmpfs": {"size": "65536"}}
                  ]
                }
              },
              "secrets": {"pw": {"name": "shop_pw", "content": "s3cret"}},
              "volumes": {
                "films": {"name": "shop_films", "driver_opts": {"type": "nfs", "o": "addr=nas,ro", "device": ":/films"}},
                "photos": {"name": "photos", "external": true}
              }
            }
            """
        }
        func read(_ document: String) throws -> ComposeFile.Content {
            try ComposeFile(name: "shop.yaml", bytes: Array(document.utf8), original: Array(file.utf8)).read()
        }
        for mode in ["288", "\"0440\""] {
            let content = try read(document(mode, "tcp"))
            let app = content.apps[0]
            #expect(content.warnings == [])
            #expect(app.name == "web.shop" && app.files.map(\.mode) == [0o440])
            #expect(app.environment == ["A": "$5", "x-b": "1"] && app.memoryBytes == nil)
            #expect(app.ports == [PortMapping(published: 8_000, target: 80)])
            #expect(app.devices == [DeviceMapping(source: "/dev/ttyACM0", target: "/dev/tty1", permissions: "rw")])
            #expect(app.options.reapsProcesses && app.options.sharedMemory == 1 << 20)
            let nas = VolumeMount(
                kind: .remote, source: "shop_films", target: "/films",
                options: "device=:/films\no=addr=nas,ro\ntype=nfs")
            let photos = VolumeMount(kind: .volume, source: "photos", target: "/photos")
            let memory = VolumeMount(kind: .tmpfs, source: "", target: "/run", options: "size=65536")
            #expect(app.volumes == [nas, photos, memory] && app.isolated == .freeze)
            #expect(app.externalVolumes.map(\.name) == ["photos"])
        }
        // The line of the user's file.
        let error = #expect(throws: ComposeFileError.self) { try read(document("288", "sctp")) }
        #expect(error?.errors.first?.hasPrefix("shop.yaml:6: service `web`: protocol `sctp`") == true, "\(error!)")
    }
}
