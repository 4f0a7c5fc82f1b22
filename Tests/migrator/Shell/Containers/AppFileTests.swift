import Contracts
import Glibc
import Identity
import Runtime
import TestSupport
import Testing

@testable import migrator

@Suite struct AppFileTests {
    @Test func archivesAreReadByTar() throws {
        let folder = TemporaryDirectory()
        let long = "/srv/" + String(repeating: "long-name-", count: 15) + "file"
        var archive = FileArchive()
        for file in [
            AppFile(path: "/etc/app", isFolder: true, mode: 0o750),
            AppFile(path: "/etc/app/a.conf", content: Array("hello".utf8), mode: 0o640),
            AppFile(path: long, content: [UInt8](repeating: 7, count: 512)),
        ] { archive.add(file) }
        folder.write(archive.bytes, "files.tar")
        let command = "tar -xf \(folder.file("files.tar")) -C \(folder.path) --no-same-owner"
        let pipe = try #require(popen("\(command) 2>&1", "r"))
        #expect(pclose(pipe) == 0)
        #expect(folder.read("etc/app/a.conf") == Array("hello".utf8))
        #expect(folder.read(String(long.dropFirst())) == [UInt8](repeating: 7, count: 512))
        var status = stat()
        #expect(stat(folder.file("etc/app/a.conf"), &status) == 0 && status.st_mode & 0o777 == 0o640)
    }

    @Test func aFolderHasTheSameFilesInAnArchive() throws {
        let long = "/" + String(repeating: "läng-", count: 30)
        let files = [
            AppFile(path: "/data", isFolder: true, mode: 0o750, owner: 12, group: 34),
            AppFile(path: "/data/cache/hidden", content: [1]), AppFile(path: "/data" + long, isFolder: true),
            AppFile(path: "/data\(long)/file", content: [UInt8](repeating: 7, count: 512)),
        ]
        var archive = FileArchive()
        for file in files { archive.add(file) }
        #expect(FileArchive.files(of: archive.bytes) == files)
        #expect(FileArchive.files(of: Array(archive.bytes.dropLast(1_100))) == nil)
        let digest = AppSpecification.digest(ofArchive: archive.bytes)
        var app = AppSpecification(name: "app", image: "image")
        app.volumes = ["/data", "/data/cache"].map { VolumeMount(kind: .volume, source: "v\($0.count)", target: $0) }
        app.files = [AppFile(path: "/data", isFolder: true, isChangeable: true, archive: digest)]
        let shipped = try app.shippedFolders.flatMap { try $0.pack(from: [digest: archive.bytes]).entries }
        #expect(shipped.map(\.path.description) == ["/", long, long + "/file"])
        #expect(shipped.map(\.state.owner) == [12, 0, 0] && shipped.last?.content == files[3].content.bytes)
    }
}
