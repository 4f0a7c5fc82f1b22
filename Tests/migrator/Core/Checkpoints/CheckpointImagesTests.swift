import MigratorCore
import Testing

/// Messages as CRIU 4.2 writes them.
@Suite struct CheckpointImagesTests {
    private func number(_ value: UInt64) -> [UInt8] {
        value < 0x80 ? [UInt8(value)] : [UInt8(value & 0x7F) | 0x80] + number(value >> 7)
    }
    private func field(_ id: UInt64, _ value: UInt64) -> [UInt8] { number(id << 3) + number(value) }
    private func field(_ id: UInt64, _ bytes: [UInt8]) -> [UInt8] {
        number(id << 3 | 2) + number(UInt64(bytes.count)) + bytes
    }
    private func image(_ messages: [UInt8]..., magic: Int = 8) -> [UInt8] { image(messages, magic: magic) }
    private func image(_ messages: [[UInt8]], magic: Int = 8) -> [UInt8] {
        [UInt8](repeating: 0, count: magic)
            + messages.flatMap { [UInt8($0.count & 0xFF), UInt8($0.count >> 8), 0, 0] + $0 }
    }

    /// The namespaces of process IDs, network, IPC, host name and mounts.
    private func namespaces(_ ids: [UInt64]) -> [UInt8] {
        var namespaces = field(1, 2)
        for (kind, id) in zip(UInt64(5)..., ids) { namespaces += field(kind, id) }
        return namespaces + field(10, 7)
    }

    @Test func aProcessMustHaveNamespacesOfItsOwn() {
        let inventory = image(field(3, namespaces([1, 2, 3, 4, 6])) + field(4, 1), magic: 4)
        let own: [UInt64] = [9, 10, 11, 12, 14]
        #expect(CheckpointImages.isIsolated(image(namespaces(own)), inventory: inventory))
        for kind in own.indices {
            var shared = own
            shared[kind] = [1, 2, 3, 4, 6][kind]
            #expect(!CheckpointImages.isIsolated(image(namespaces(shared)), inventory: inventory))
            // CRIU would read only 32 bits.
            shared[kind] += 1 << 32
            #expect(!CheckpointImages.isIsolated(image(namespaces(shared)), inventory: inventory))
        }
        // CRIU takes the last one.
        #expect(!CheckpointImages.isIsolated(image(namespaces(own) + field(9, 6)), inventory: inventory))
        #expect(!CheckpointImages.isIsolated(image(namespaces(own), namespaces(own)), inventory: inventory))
        #expect(!CheckpointImages.isIsolated(image(namespaces(own)), inventory: []))
        #expect(!CheckpointImages.isIsolated([], inventory: inventory))
    }

    @Test func processesWatchOnlyFilesWithAPath() {
        func watches(_ handles: [[UInt8]]) -> [UInt8] {
            image(
                field(1, 8)
                    + field(13, field(1, 1) + handles.flatMap { field(5, field(1, 1) + field(7, field(1, 8) + $0)) }))
        }
        let (path, none) = (field(4, Array("/data".utf8)), field(3, 5))
        #expect(CheckpointImages.watchesOnlyOwnFiles(watches([path, path])))
        #expect(CheckpointImages.watchesOnlyOwnFiles(watches([])))
        #expect(!CheckpointImages.watchesOnlyOwnFiles(watches([path, none])))
        #expect(!CheckpointImages.watchesOnlyOwnFiles(image(field(1, 8))))
    }

    @Test func noProcessOutlivesCRIUWhenMemoryIsShort() {
        func process(_ score: [UInt8]) -> [UInt8] { image(field(1, 1) + field(3, field(1, 1) + score)) }
        #expect(CheckpointImages.canBeEnded(process([])))
        #expect(CheckpointImages.canBeEnded(process(field(14, 1000))))
        #expect(!CheckpointImages.canBeEnded(process(field(14, UInt64(bitPattern: -1000)))))
        #expect(!CheckpointImages.canBeEnded(process(field(14, 0) + field(14, UInt64(bitPattern: -1000)))))
        // A thread has no such value.
        #expect(CheckpointImages.canBeEnded(image(field(1, 1))))
    }

    @Test func filesAreNotWatchedWithFanotify() {
        let (file, fanotify) = (field(1, 1) + field(2, 1), field(1, 12) + field(2, 2))
        #expect(CheckpointImages.watchesOnlyOwnFiles(image(file, file)))
        #expect(!CheckpointImages.watchesOnlyOwnFiles(image(file, fanotify)))
        // CRIU takes the last one, and reads 32 bits.
        #expect(!CheckpointImages.watchesOnlyOwnFiles(image(file + field(1, 12))))
        #expect(!CheckpointImages.watchesOnlyOwnFiles(image(field(1, 12 + 1 << 32))))
        #expect(!CheckpointImages.watchesOnlyOwnFiles(Array(image(file).dropLast())))
    }

    @Test func onlyTheContainersOwnFilesAreMounted() {
        func mount(
            _ type: UInt64, _ path: String, root: String = "/", device: UInt64 = 1, key: String? = nil
        ) -> [UInt8] {
            var mount = field(1, type) + field(3, device) + field(6, Array(root.utf8))
            mount += field(7, Array(path.utf8))
            if let key { mount += field(18, Array(key.utf8)) }
            return mount
        }
        let own = [
            mount(17, "/"), mount(1, "/proc"), mount(1, "/proc/sys", root: "/sys"), mount(0, "/data", key: "/data"),
            mount(23, "/sys/fs/cgroup", root: "/docker/1", device: 2),
        ]
        func image(_ more: [UInt8]) -> [UInt8] { self.image(own + [more]) }
        let container = self.image(own)
        #expect(CheckpointImages.hasOnlyOwnMounts(container))
        #expect(!CheckpointImages.hasOnlyOwnMounts(image(mount(17, "/"))))
        // The first part may be a link.
        #expect(!CheckpointImages.hasOnlyOwnMounts(image(mount(5, "/mnt", root: "/link/local/sbin"))))
        #expect(!CheckpointImages.hasOnlyOwnMounts(image(mount(5, "/mnt", root: "/link/"))))
        #expect(!CheckpointImages.hasOnlyOwnMounts(image(mount(23, "/mnt", root: "/link/local/sbin"))))
        // A disk of the device, its devices, and an overlay over its folders.
        for type: UInt64 in [16, 3, 17] { #expect(!CheckpointImages.hasOnlyOwnMounts(image(mount(type, "/data")))) }
        #expect(!CheckpointImages.hasOnlyOwnMounts(image(mount(1, "/data") + field(1, 16))))
        #expect(!CheckpointImages.hasOnlyOwnMounts(image(mount(5, "/data", root: "/../.."))))
        #expect(!CheckpointImages.hasOnlyOwnMounts(image(mount(17, "/data", key: "CRIU:EXTERNAL_DEV"))))
        #expect(!CheckpointImages.hasOnlyOwnMounts(Array(container.dropLast())))
    }
}
