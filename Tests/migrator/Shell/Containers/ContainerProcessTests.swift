import MigratorStorage
import TestSupport
import Testing

@testable import migrator

@Suite struct ContainerProcessTests {
    /// A device on which runc has recorded the process 42, which started at tick 777, for the container `abc`.
    private func device(namespace: String = "moby", status: String?) throws -> TemporaryDirectory {
        let host = TemporaryDirectory()
        let folder = "run/docker/runtime-runc/\(namespace)/abc"
        for path in [folder, "proc/42"] { try Folder.make(host.file(path)) }
        host.write(Array(#"{"id":"abc","init_process_pid":42,"init_process_start":777}"#.utf8), "\(folder)/state.json")
        if let status { host.write(Array(status.utf8), "proc/42/stat") }
        return host
    }

    private static func status(name: String = "app", state: String = "S", start: Int = 777) -> String {
        "42 (\(name)) \(state) 1 42 42 0 -1 4194560 3009 0 0 0 1 3 0 0 20 0 1 0 \(start) 4734976 852\n"
    }

    @Test(arguments: ["moby", "moby-100000.100000"], ["app", "a) Z (b"])
    func runningProcessIsFound(namespace: String, name: String) throws {
        let host = try device(namespace: namespace, status: Self.status(name: name))
        let process = try #require(ContainerProcess(of: "abc", host: host.path))
        #expect(process.id == 42)
        #expect(process.isAlive)
        #expect(ContainerProcess(of: "def", host: host.path) == nil)
    }

    @Test(arguments: [nil, status(state: "Z"), status(start: 778)])
    func endedProcessOrAnotherWithItsIDIsNotAlive(status: String?) throws {
        let host = try device(status: status)
        #expect(ContainerProcess(of: "abc", host: host.path)?.isAlive == false)
        withExtendedLifetime(host) {}
    }
}
