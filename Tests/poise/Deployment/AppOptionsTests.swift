import Contracts
import Runtime
import Testing

@testable import poise

@Suite struct AppOptionsTests {
    private func app(_ flags: [String]) throws -> AppSpecification { try AppOptions.parse(flags).specification() }

    @Test func readsAllOptions() throws {
        let described = try app([
            "--image", "nginx:1", "--name", "web", "--command", "nginx -g 'daemon off;'", "--env", "A=1", "--env",
            "B=x=y",
            "--publish", "8080:80", "--publish", "53:53/udp", "--label", "team=web", "--label", "poise.move=never",
            "--volume", "data:/data:ro", "--restart", "always", "--cpus", "0.5", "--memory", "64m",
            "--constraint", "node.labels.floor==2", "--label", "poise.pin=pi1", "--device", "/dev/video0:/dev/video1:r",
        ])
        #expect(
            described
                == AppSpecification(
                    name: "web", image: "nginx:1", command: ["nginx", "-g", "daemon off;"],
                    environment: ["A": "1", "B": "x=y"], labels: ["team": "web"],
                    volumes: [VolumeMount(kind: .volume, source: "data", target: "/data", readOnly: true)],
                    ports: [
                        PortMapping(published: 8080, target: 80),
                        PortMapping(published: 53, target: 53, transport: "udp"),
                    ], restart: .always, cpuMillicores: 500, memoryBytes: 64 << 20, move: .never,
                    constraints: [
                        PlacementConstraint(.hostname, "pi1"), PlacementConstraint(.label("floor"), "2"),
                    ], devices: [DeviceMapping(source: "/dev/video0", target: "/dev/video1", permissions: "r")]))
    }

    @Test(arguments: [
        (["--image", "a", "--name", "B"], "the name `B` is not allowed: an app's name has"),
        (["--image", "a b", "--name", "b"], "`a b` is not an image name"),
        (["--image", "a", "--name", "b", "--env", "HOME"], "--env `HOME` has no value: write NAME=VALUE"),
        (["--image", "a", "--name", "b", "--label", "poise.move=x"], "label `poise.move` is `x`: allowed are"),
        (["--image", "a", "--name", "b", "--label", "poise.x=x"], "unknown label `poise.x`"),
        (
            ["--image", "a", "--name", "b", "--constraint", "floor==2"],
            "constraint `floor==2` has the unknown attribute `floor`: allowed"
        ),
        (["--image", "a", "--name", "b", "--device", "/etc/x"], "device `/etc/x` is not a path under /dev/"),
        (["--image", "a", "--name", "b", "--publish", "80"], "port `80` has no node port"),
        (
            ["--image", "a", "--name", "b", "--restart", "x"],
            "restart policy `x` is unknown: allowed are `no`, `on-failure`"
        ),
        (["--image", "a", "--name", "b", "--cpus", "x"], "`x` is not a number of cores"),
        (["--image", "a", "--name", "b", "--memory", "1"], "size `1` is out of range"),
        (["--image", "a", "--name", "b", "--command", "a | b"], "the command contains `|`"),
    ])
    func reportsAWrongOption(_ flags: [String], _ expected: String) {
        do {
            Issue.record("accepted: \(try app(flags))")
        } catch {
            #expect("\(error)".hasPrefix(expected), "\(error)")
        }
    }
}
