import Contracts
import Identity
import Runtime
import Testing

@testable import poise

extension SigningKey {
    fileprivate static let testOperator = SigningKey(seed: [UInt8](repeating: 200, count: 32))!
}

@Suite struct BackupAddressTests {
    @Test(arguments: [
        ("roof:/mnt/usb/", "/mnt/usb/poise-backups"), ("/mnt/my disk/poise-backups", "/mnt/my disk/poise-backups"),
        ("sftp:ann@nas:/b", "sftp:ann@nas:/b"), ("sftp://ann@nas:22//b", "sftp://ann@nas:22//b"),
        ("rest:https://ann@nas:8000/home", "rest:https://nas:8000/home"),
        ("s3:https://nas/bucket", "s3:https://nas/bucket"),
    ]) func theLineLeadsBackToThePlaceAndTheKey(_ text: String, _ repository: String) throws {
        let secrets = OperatorSecrets(foundingKey: .testOperator)
        let address = try BackupAddress(text, secrets, here: "attic") { "it's $the \"\($0)\"" }
        let (read, key, _) = try BackupAddress.read(line: address.line(.testOperator, secrets), here: "attic")
        #expect(
            address.access.repository == repository && read.access == address.access
                && key.seed == SigningKey.testOperator.seed)
        // A device must not learn the operator's key from it.
        #expect(!(try address.target(secrets.site, isEncrypted: false)).access.contains(Hex.encode(key.seed)))
        let stored = try BackupAddress(try address.target(secrets.site), secrets.site)
        #expect(stored.line(key, secrets) == address.line(key, secrets))

        let new = try #require(secrets.replaced { [UInt8](repeating: 7, count: $0) })
        let moved = address.moved(to: new.site)
        #expect(moved.access.repository == repository + "/key-2" && moved.access.password != address.access.password)
        #expect(try BackupAddress(moved.name, new, here: "attic") { $0 }.name == moved.name)
        let again = try BackupAddress.read(line: moved.line(key, new), here: "attic")
        #expect(again.secrets == new && again.address.access.repository == moved.access.repository)
    }

    @Test(arguments: [
        "", "nas", "ftp://nas/b", "rest:nas", "rest:http://ann:secret@nas/", "sftp:-oProxyCommand=x:/b", "roof:/a\nb",
    ])
    func whatIsNoPlaceIsRefused(_ text: String) {
        #expect(throws: InputError.self) {
            try BackupAddress(text, OperatorSecrets(foundingKey: .testOperator), here: "attic") { $0 }
        }
    }

    @Test func aTwinCanWriteToNothingOfItsOriginal() {
        var app = AppSpecification(name: "db", image: "counter:1")
        app.volumes = ["data", "/srv/apps/db", "/srv/media"].enumerated().map { number, source in
            VolumeMount(kind: source.hasPrefix("/") ? .bind : .volume, source: source, target: "/\(number)")
        }
        app.ports = [PortMapping(published: 1, target: 1)]
        let parts = app.volumes.prefix(2).compactMap(DataName.init).map {
            BackupManifest.Part(DataPart(name: $0), folder: "a/b", leaf: "c", apps: ["db"])
        }
        let (twin, own) = AppRestoration.twin(of: app, parts, named: "old")
        #expect(
            twin.volumes.map { "\($0.source) \($0.readOnly)" } == ["old_1 false", "old_2 false", "/srv/media true"])
        #expect(own.map(\.part.name.name) == ["old_1", "old_2"] && twin.ports.isEmpty && twin.project == nil)
    }
}
