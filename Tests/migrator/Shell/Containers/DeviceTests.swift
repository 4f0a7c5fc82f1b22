import Contracts
import MigratorCore
import Runtime
import Testing
import Transport

@testable import migrator

/// Apps may use only the device files that the owner allows.
@Suite struct DeviceTests {
    private let app = AppSpecification(
        name: "lamp", image: "lamp:1",
        devices: [
            DeviceMapping(source: "/dev/i2c-1"),
            DeviceMapping(source: "/dev/video0", target: "/dev/video1", permissions: "r"),
        ])

    private func request(_ app: AppSpecification) -> ContainerCreateRequest {
        ContainerCreateRequest(placed(app), incarnation: 7, site: "home", network: .standard)
    }

    private func placed(_ app: AppSpecification) -> PlacedApp {
        PlacedApp(
            specification: app, address: IPv4Address(0x0A63_0005),
            node: NodeID(unchecked: Array(repeating: 1, count: 32)),
            incarnation: 6, running: true)
    }

    /// Its Docker socket does not exist, so every request to Docker fails without a refusal.
    private func operations(allowing devices: [String], hostNetwork: Bool = false) throws -> ContainerOperations {
        let client = HTTPClient()
        let docker = DockerClient(socket: "/nowhere/docker.sock", client: client)
        return ContainerOperations(
            docker: docker, runtime: ContainerRuntime(docker: docker),
            checkpoints: CheckpointFiles(dockerRoot: "/nowhere"),
            images: ImageProvider(
                docker: docker, client: client,
                cleaner: try ImageCleaner(docker: docker, stateDirectory: "/nowhere"),
                archives: ImageArchives(stateDirectory: "/nowhere", minimumFree: 0)), site: "home", paths: devices,
            hostNetwork: hostNetwork, siteNetwork: SiteNetworkController(servicePorts: [7_700, 7_701]),
            secrets: try SiteSecretStore(client: client, stateDirectory: "/nowhere"),
            health: HealthChecks(docker: docker, gossip: GossipClient(HTTPClient(), runDirectory: "/nonexistent")),
            data: try DeviceData(
                docker: docker, folders: DataFolders(roots: ["/srv/apps"]), dockerRoot: "/nowhere", site: "home",
                stateDirectory: "/nowhere"), restoredFiles: RestoredFiles(dockerRoot: "/nowhere"))
    }

    @Test func anAppThatNeedsAnotherDeviceFileIsRefused() async throws {
        let reason = "this device doesn't let apps use /dev/video0: POISE_PATHS doesn't name it"
        for allowed in [["/dev/i2c-1"], ["/dev/i2c-1", "/dev/video1"], ["/dev/i2c-1", "/dev/video"]] {
            let local = try operations(allowing: allowed)
            #expect(local.refusal(app) == reason)
            let refusal = await #expect(throws: Problem.self) { try await local.create(placed(app), 7, .standard) }
            #expect(refusal?.code == "refused" && refusal?.detail == reason)
        }
        #expect(try operations(allowing: ["/dev/i2c-1", "/dev/video0"]).refusal(app) == nil)
        #expect(try operations(allowing: []).refusal(AppSpecification(name: "plain", image: "a")) == nil)
        let mounts = [
            VolumeMount(kind: .volume, source: "data", target: "/data", readOnly: false),
            VolumeMount(kind: .bind, source: "/etc/localtime", target: "/etc/localtime", readOnly: true),
        ]
        var thief = AppSpecification(name: "thief", image: "a", volumes: mounts)
        #expect(try operations(allowing: []).refusal(thief) == nil)
        thief.volumes.append(VolumeMount(kind: .bind, source: "/", target: "/host", readOnly: true))
        #expect(try operations(allowing: ["/srv"]).refusal(thief)?.contains("use /:") == true)
    }

    @Test func theOwnerDecidesAboutTheDevicesNetwork() throws {
        let scanner = AppSpecification(name: "scanner", image: "a", network: .host, move: .never)
        #expect(
            try operations(allowing: []).refusal(scanner)
                == "this device doesn't let apps use its network: POISE_HOST_NETWORK is not yes")
        #expect(try operations(allowing: [], hostNetwork: true).refusal(scanner) == nil)
        #expect(request(scanner).HostConfig.NetworkMode == "host")
        #expect(request(scanner).HostConfig.Runtime == nil)
    }

    @Test func theRuntimeMakesTheNetworkOfOtherApps() {
        let host = request(AppSpecification(name: "web", image: "a")).HostConfig
        #expect(host.Runtime == "poise" && host.NetworkMode == "none")
        #expect(host.Annotations["org.poise.address"] == "10.99.0.5")
        #expect(host.Annotations["org.poise.gateway"] == "10.99.0.1")
        // Docker's usual ones, as a number.
        #expect(host.Annotations["org.poise.capabilities"] == "\(0xA804_25FB)")
    }

    @Test func logsAreLimitedWhereDockerHasNoLimit() {
        func limits(_ driver: String) -> [String: String]? {
            ContainerCreateRequest(placed(app), incarnation: 7, site: "home", network: .standard, loggingDriver: driver)
                .HostConfig.LogConfig?.Config
        }
        #expect(limits("json-file") == ["max-size": "10m", "max-file": "3"] && limits("journald") == nil)
    }

    @Test func theContainerGetsTheDeviceFiles() throws {
        let body = String(
            decoding: try JSON.encode(request(app)), as: UTF8.self
        )
        .split(separator: "\\").joined()
        for (host, container, permissions) in [
            ("/dev/i2c-1", "/dev/i2c-1", "rwm"), ("/dev/video0", "/dev/video1", "r"),
        ] {
            for part in [
                #""PathOnHost":"\#(host)""#, #""PathInContainer":"\#(container)""#,
                #""CgroupPermissions":"\#(permissions)""#,
            ] {
                #expect(body.contains(part), "\(body)")
            }
        }
    }

    @Test func theAllowedDeviceFilesAreASetting() throws {
        func settings(_ environment: [String: String], _ flags: [String] = []) throws -> [String] {
            try MigratorSettings(MigratorOptions.parse(flags), Settings(config: nil, environment: environment)).device
                .paths
        }
        #expect(try settings([:]) == [])
        #expect(try settings(["POISE_PATHS": "/dev/b,/dev/a"]) == ["/dev/a", "/dev/b"])
        #expect(try settings(["POISE_PATHS": "/dev/b"], ["--paths", "/dev/c"]) == ["/dev/c"])
        #expect(throws: SettingError.self) { try settings(["POISE_PATHS": "etc/passwd"]) }
    }
}
