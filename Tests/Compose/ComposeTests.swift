import Contracts
import Testing

@testable import Compose

@Suite struct ComposeTests {
    /// The apps of a file called `site.yaml`.
    func read(_ text: String) throws -> [AppSpecification] {
        try ComposeFile(name: "site.yaml", bytes: Array(text.utf8)).read().apps
    }

    /// The errors of a file.
    func errors(_ text: String) -> [String] {
        do {
            return ["accepted: \(try ComposeFile(name: "site.yaml", bytes: Array(text.utf8)).read())"]
        } catch {
            return error.errors
        }
    }

    /// A file with one app that has `settings`, from line 4 on.
    func web(_ settings: String) -> String {
        let lines = settings.split(separator: "\n", omittingEmptySubsequences: false).map { "    \($0)" }
        return "services:\n  web:\n    image: nginx\n" + lines.joined(separator: "\n") + "\nvolumes: {data: }\n"
    }

    @Test func readsAllSupportedKeys() throws {
        let apps = try read(
            """
            version: "3.9"
            name: site
            x-common: &common
              restart: unless-stopped
            services:
              counter:
                <<: *common
                image: registry.example:5000/team/counter:1.2
                command: python -c "print('a b')" 'c  d' e\\ f
                entrypoint: ["/bin/tini", "--", ""]
                environment:
                  PORT: 8080
                  DEBUG: true
                  PRICE: "5$$"
                  EMPTY: ""
                labels: {team: web, poise.move: never, poise.isolated: freeze, poise.restart: fresh, flag: }
                volumes:
                  - data:/var/lib/data
                  - /etc/localtime:/etc/localtime:ro
                  - {type: tmpfs, target: /tmp}
                  - type: volume
                    source: data
                    target: /more
                    read_only: true
                    volume: {}
                tmpfs: /run
                ports:
                  - 8080:80
                  - "5353:53/udp"
                  - 9000-9001:90-91
                  - {target: 443, published: "8443", protocol: tcp, mode: ingress}
                deploy:
                  resources: {limits: {cpus: "0.25", memory: 1.5g}}
                hostname: counter.local
                user: "1000:1000"
                working_dir: /srv
                x-note: ignored
              burner: {image: burner, cpus: .5, mem_limit: 64MB, environment: [A=1, B=x=y, C=], labels: [a, b=c]}
            volumes:
              data:
            """)
        #expect(
            apps == [
                AppSpecification(
                    name: "counter.site", image: "registry.example:5000/team/counter:1.2",
                    entrypoint: ["/bin/tini", "--", ""],
                    command: ["python", "-c", "print('a b')", "c  d", "e f"],
                    environment: ["PORT": "8080", "DEBUG": "true", "PRICE": "5$", "EMPTY": ""],
                    labels: ["team": "web", "flag": "", "com.docker.compose.project": "site"],
                    volumes: [
                        VolumeMount(kind: .volume, source: "site_data", target: "/var/lib/data"),
                        VolumeMount(kind: .bind, source: "/etc/localtime", target: "/etc/localtime", readOnly: true),
                        VolumeMount(kind: .tmpfs, source: "", target: "/tmp"),
                        VolumeMount(kind: .volume, source: "site_data", target: "/more", readOnly: true),
                        VolumeMount(kind: .tmpfs, source: "", target: "/run"),
                    ],
                    ports: [
                        PortMapping(published: 8080, target: 80),
                        PortMapping(published: 5353, target: 53, transport: "udp"),
                        PortMapping(published: 9000, target: 90), PortMapping(published: 9001, target: 91),
                        PortMapping(published: 8443, target: 443),
                    ], restart: .unlessStopped, cpuMillicores: 250, memoryBytes: 1_610_612_736,
                    hostname: "counter.local",
                    user: "1000:1000", workingDirectory: "/srv", move: .never, isolated: .freeze, recovery: .fresh),
                AppSpecification(
                    name: "burner.site", image: "burner", environment: ["A": "1", "B": "x=y", "C": ""],
                    labels: ["a": "", "b": "c", "com.docker.compose.project": "site"], restart: .never,
                    cpuMillicores: 500, memoryBytes: 64 << 20),
            ])
        for app in apps { #expect(try AppSpecification(encoded: app.encoded) == app) }
    }

    @Test(arguments: [
        ("enviroment: {}", "site.yaml:4: service `web`: unsupported key `enviroment`: did you mean `environment`?"),
        (
            "frobnicate: 1",
            "site.yaml:4: service `web`: unsupported key `frobnicate`: supported are \(ComposeFile.supportedKeys.joined(separator: ", "))"
        ),
        (
            "command: echo $(date)",
            "site.yaml:4: `$` is not followed by a variable at `(date)`: write ${NAME}, or `$$` for a dollar sign"
        ),
        (
            "command: sleep 1; echo",
            "site.yaml:4: service `web`: the command contains `;`: no shell runs it: write [\"sh\", \"-c\", \"…\"], or quote the character"
        ),
        (
            "command: \"echo 'a\"",
            "site.yaml:4: service `web`: the command ends inside quotes or after a backslash: close the quotes, or write a list"
        ),
        (
            "labels: {poise.move: sometimes}",
            "site.yaml:4: service `web`: label `poise.move` is `sometimes`: allowed are `live`, `cold` and `never`"
        ),
        (
            "labels: {poise.isolated: pause}",
            "site.yaml:4: service `web`: label `poise.isolated` is `pause`: allowed are `run` and `freeze`"
        ),
        (
            "labels: [poise.restart=always]",
            "site.yaml:4: service `web`: label `poise.restart` is `always`: allowed are `wait` and `fresh`"
        ),
        (
            "labels: [poise.pen=pi1]",
            "site.yaml:4: service `web`: unknown label `poise.pen`: labels with the prefix `poise.` are reserved; there are `poise.move` (live, cold or never), `poise.pin` (the name of a node), `poise.isolated` (run or freeze), `poise.ports` (site or host), `poise.protect` (such as 30s), `poise.failover` (such as 5m), `poise.pause` (such as 2s), `poise.outbound` (site or device), `poise.update` (start-first, stop-first or nightly), `poise.backup` (such as 6h, or off), `poise.backup.exclude` (paths), `poise.backup.trial` (files), `poise.rollback` (version), `poise.schedule` (as for cron), `poise.unhealthy` (restart or keep), `poise.web` (a port), `poise.web.forwarded-for` and `poise.web.public` (on or off), `poise.docker` (device or site), `poise.priority` (low, normal or high), `poise.data` (exclusive or shared), `poise.restart` (wait or fresh), `poise.url` (the link on the dashboard) and `poise.thing` (a file with a W3C Thing Description)"
        ),
        (
            "labels: [poise.pin=Attic 1]",
            "site.yaml:4: service `web`: label `poise.pin` is `Attic 1`: write the name of a node: `poise nodes` lists them"
        ),
        (
            "deploy:\n  placement:\n    constraints:\n      - node.labels.a==1\n      - node.labels.floor=2",
            "site.yaml:8: service `web`: constraint `node.labels.floor=2` has no operator: write node.labels.KEY==VALUE or node.labels.KEY!=VALUE"
        ),
        (
            "deploy: {placement: {constraints: [node.labels.Floor==1]}}",
            "site.yaml:4: service `web`: constraint `node.labels.Floor==1` names no label: a label's key has 1 to 63 of a-z, 0-9, hyphen, underscore and dot, and begins with a letter or digit"
        ),
        (
            "deploy: {placement: {constraints: [node.hostname==]}}",
            "site.yaml:4: service `web`: constraint `node.hostname==` has an invalid value: write it after the operator, as in node.hostname==attic"
        ),
        (
            "deploy: {placement: {constraints: node.hostname==a}}",
            "site.yaml:4: service `web`: deploy.placement.constraints is a single value: write a list"
        ),
        (
            "deploy: {devices: []}",
            "site.yaml:4: service `web`: unsupported key `deploy.devices`: write it directly under the service as `devices:`"
        ),
        (
            "devices:\n- /dev/fuse\n- fuse",
            "site.yaml:6: service `web`: device `fuse` is not a path under /dev/: write /dev/x, /dev/x:/dev/y or /dev/x:/dev/y:rw"
        ),
        (
            "devices: [/dev/../etc/passwd]",
            "site.yaml:4: service `web`: device `/dev/../etc/passwd` is not a path under /dev/: write /dev/x, /dev/x:/dev/y or /dev/x:/dev/y:rw"
        ),
        (
            "devices: [/dev/a:b]",
            "site.yaml:4: service `web`: device `/dev/a:b` has no absolute path in the container: write a path without `..`, such as /dev/y"
        ),
        (
            "devices: [/dev/a:/dev/b:rr]",
            "site.yaml:4: service `web`: device `/dev/a:/dev/b:rr` has the permissions `rr`: allowed are r, w and m (mknod), each once"
        ),
        (
            "devices: [/dev/a:/dev/c, /dev/b:/dev/c]",
            "site.yaml:4: service `web`: two devices have the path `/dev/c`: keep one of them"
        ),
        ("labels: [a=1, a=2]", "site.yaml:4: service `web`: `a` appears twice in labels: keep one of them"),
        ("user: a\nuser: b", "site.yaml:5: `user` stands here again, first in line 4: keep one of them"),
        (
            "ports: [8080:80/sctp]",
            "site.yaml:4: service `web`: port `8080:80/sctp` has an unknown protocol: allowed are /tcp and /udp"
        ),
        (
            "ports: [8000-8002:80-81]",
            "site.yaml:4: service `web`: port `8000-8002:80-81` maps 3 ports to 2: write two ranges of the same length"
        ),
        (
            "ports: [0:80]",
            "site.yaml:4: service `web`: `0:80` is not a port mapping: write NODE_PORT:CONTAINER_PORT, such as 8080:80 or 5353:53/udp; ports are 1 to 65535"
        ),
        (
            "ports:\n- 80:80\n- 80:81",
            "site.yaml:6: service `web`: port 80/tcp is published twice: choose another node port"
        ),
        ("ports: [{published: 80}]", "site.yaml:4: service `web`: a port has no `target`: write the container's port"),
        (
            "volumes: [db:/db]",
            "site.yaml:4: service `web`: volume `db` is not declared: add `db:` under the top-level `volumes:`"
        ),
        (
            "volumes: [data:/a:zz]",
            "site.yaml:4: service `web`: volume `data:/a:zz` has the option `zz`: allowed are ro and rw"
        ),
        ("volumes: [data:/a, data:/a]", "site.yaml:4: service `web`: two mounts have the path `/a`: keep one of them"),
        (
            "volumes: [data:a/../b]",
            "site.yaml:4: service `web`: mount target `a/../b` is not a path in the container: write an absolute path without `..`, such as /data"
        ),
        (
            "volumes: [{type: npipe, source: a, target: /b}]",
            "site.yaml:4: service `web`: volume type `npipe` is unknown: allowed are volume, bind and tmpfs"
        ),
        (
            "deploy: {replicas: -2}",
            "site.yaml:4: service `web`: `-2` is no number of replicas: write 0 to 100"
        ),
        (
            "cpus: 0.0001",
            "site.yaml:4: service `web`: `0.0001` is not a number of cores: write a number with at most three digits after the point, such as 0.5"
        ),
        (
            "labels: {poise.thing: '{1}'}",
            "site.yaml:4: service `web`: `{1}` holds no JSON object: write a W3C Thing Description, or a part of one"
        ),
        ("cpus: 2000", "site.yaml:4: service `web`: `2000` cores are out of range: allowed are 0.001 to 1024"),
        (
            "mem_limit: lots",
            "site.yaml:4: service `web`: `lots` is not a size: write a number of bytes, or one with k, m or g, such as 512m"
        ),
        ("mem_limit: 4m", "site.yaml:4: service `web`: size `4m` is out of range: allowed are 6m to 1024t"),
        (
            "cpus: 1\ndeploy: {resources: {limits: {cpus: 2}}}",
            "site.yaml:5: service `web`: the CPU limit differs from the one in line 4: keep one of them"
        ),
        (
            "restart: sometimes",
            "site.yaml:4: service `web`: restart policy `sometimes` is unknown: allowed are `no`, `on-failure`, `always`, `unless-stopped`"
        ),
        (
            "hostname: a/b",
            "site.yaml:4: service `web`: `a/b` is not a hostname: allowed are letters, digits, `-` and `_`, 1 to 63 between two dots"
        ),
        (
            "working_dir: srv",
            "site.yaml:4: service `web`: working directory `srv` is not an absolute path: begin it with `/`"
        ),
        ("command: {a: b}", "site.yaml:4: service `web`: command is a map: write a list"),
        ("environment: 5", "site.yaml:4: service `web`: environment is a single value: write a map of `key: value`"),
        (
            "command: [\"a\\0b\"]",
            "site.yaml:4: service `web`: an entry of command contains a NUL character: remove it"
        ),
    ])
    func reportsEachErrorWithItsLineAndRemedy(_ settings: String, _ expected: String) {
        #expect(errors(web(settings)) == [expected])
    }

    @Test(arguments: [
        ("", "site.yaml: the file is empty: write the apps under `services:`"),
        ("name: a", "site.yaml: there is no `services:`: write the apps under `services:`"),
        ("services:", "site.yaml:1: `services:` is empty: write at least one app"),
        ("[a]", "site.yaml:1: the file is a list: write a map of `key: value`"),
        ("services: {a: }", "site.yaml:1: service `a`: there is no image: name one with `image:`"),
        (
            "services: {a: {image: \"\"}}",
            "site.yaml:1: service `a`: `` is not an image name: write NAME, NAME:TAG or NAME@DIGEST"
        ),
        (
            "services: {W b: {image: a}}",
            "site.yaml:1: service `W b`: the name `w b` is not allowed: an app's name has 1 to 63 of a-z, 0-9, `-`, `_` and `.`, and begins with a letter or digit, also after a dot"
        ),
        (
            "services: {a: {image: b}}\nvolumes: {v: {driver: nfs}}",
            "site.yaml:2: unsupported key `volumes.driver`: supported are driver_opts, external, labels, name"
        ),
        (
            "services:\n  a: {image: b}\n  a: {image: c}",
            "site.yaml:3: `a` stands here again, first in line 2: keep one of them"
        ),
        (
            "services: [",
            "site.yaml:2: while parsing a flow node: did not find expected node content: correct this first; the rest of the file was not checked"
        ),
    ])
    func rejectsFilesWithoutApps(_ text: String, _ expected: String) {
        #expect(errors(text) == [expected])
    }

    @Test func reportsAllErrorsInOrderOfLines() {
        let found = errors(
            """
            services:
              a:
                build: .
                restart: x
              b:
                image: fine
                ports: [x]
            nets:
            """)
        let lines = found.map { $0.components(between: "site.yaml:", and: ":") }
        #expect(lines == ["2", "4", "7", "8"])
    }
}

extension String {
    fileprivate func components(between start: String, and end: String) -> String {
        guard let from = firstRange(of: start), let to = self[from.upperBound...].firstRange(of: end) else { return "" }
        return String(self[from.upperBound..<to.lowerBound])
    }
}

extension StringProtocol {
    fileprivate func firstRange(of text: String) -> Range<Index>? {
        var place = startIndex
        while place < endIndex {
            if self[place...].hasPrefix(text) { return place..<index(place, offsetBy: text.count) }
            place = index(after: place)
        }
        return nil
    }
}
