import Contracts
import Glibc
import MigratorStorage
import Runtime
import TestSupport
import Testing

@testable import migrator

@Suite struct CheckpointFilesTests {
    @Test(arguments: ["system.slice/docker-abc.scope", "docker/abc", "own/parent/abc", "memory/docker/abc"])
    func swappedMemoryIsFoundInEachLayoutOfCgroups(_ group: String) throws {
        let directory = TemporaryDirectory()
        try Folder.make(directory.file(group))
        if group.hasPrefix("memory/") {
            directory.write(Array("swap 1\ntotal_swapcached 2\ntotal_swap 8192\n".utf8), "\(group)/memory.stat")
        } else {
            directory.write(Array("memory\n".utf8), "cgroup.controllers")
            // One page is in memory again, where it counts already.
            directory.write(Array("12288\n".utf8), "\(group)/memory.swap.current")
            directory.write(Array("anon 4096\nswapcached 4096\n".utf8), "\(group)/memory.stat")
        }
        #expect(MemoryInformation.swapped(by: "abc", cgroups: directory.path) == 8_192)
        #expect(MemoryInformation.swapped(by: "def", cgroups: directory.path) == 0)
    }

    @Test func aCheckpointMovesWholeOverWhatAnInterruptedMoveHasLeft() throws {
        let directory = TemporaryDirectory()
        let files = ["complete": [], "pages-1.img": (0..<100_000).map { UInt8(truncatingIfNeeded: $0 / 7) }]
        for folder in ["memory/files-1", "disk/1"] { try Folder.make(directory.file(folder)) }
        for (name, content) in files { directory.write(content, "memory/files-1/\(name)") }
        directory.write([1], "disk/1/pages-2.img")
        try CheckpointFiles.move(directory.file("memory/files-1"), to: directory.file("disk/1"))
        #expect(Folder.names(directory.file("memory")).isEmpty)
        #expect(Folder.names(directory.file("disk/1")) == files.keys.sorted())
        for (name, content) in files {
            #expect(try DurableFile(path: directory.file("disk/1/\(name)")).read() == content)
        }
    }

    /// With another kind of file, a device could make this one read or write outside the checkpoint.
    @Test(arguments: ["link", "second name", "pipe", "folder"]) func onlyRegularFilesAreAccepted(_ kind: String) throws
    {
        let directory = TemporaryDirectory()
        let files = directory.path + "/files"
        try Folder.make(files)
        for name in ["files/pages-1.img", "outside"] {
            close(open("\(directory.path)/\(name)", O_CREAT | O_WRONLY, 0o600))
        }
        try CheckpointFiles.checkKinds(files)
        let other = "\(files)/core-1.img"
        let status =
            switch kind {
            case "link": symlink("/etc/passwd", other)
            case "second name": link("\(directory.path)/outside", other)
            case "pipe": mkfifo(other, 0o600)
            default: mkdir(other, 0o700)
            }
        #expect(status == 0)
        #expect(throws: Problem.self) { try CheckpointFiles.checkKinds(files) }
    }
}
