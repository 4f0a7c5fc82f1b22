import OCICore
import TestSupport
import Testing

/// The runtime reads these as root, and most of them come from another device.
@Suite struct RuntimeFuzzTests {
    private static let facts = """
        process 1, file 3, lock POSIX 100-EOF\tWRITE\nprocess 1, file 4, multicast group 232.1.1.1 on eth0\tonly 10.0.0.9\nprocess 1, file 5, peer\tx
        process 1, file 4, address\tff02:0000:0000:0000:0000:0000:0000:00fb port 9\nprocess 1, service 9, identity\t00112233445566778899aabbccddeeff 4096
        process 1, file 4, option IP_TTL\t-1\nprocess 1, file 3, flags\t2%0a\n
        """

    private static func image(_ messages: [ProtobufMessage]) -> [UInt8] {
        CheckpointImage(magic: Array(repeating: 7, count: 8), messages: messages).encoded
    }

    @Test func damagedCheckpointsDoNoHarm() async {
        let (map, memory) = (
            PageMapTests.image([(1, 20), (200, 4_000)]), PageMapTests.memory([(100..<9_000, 0, 0x201)])
        )
        let images = [
            Self.image(CheckpointEditsTests.files("/old", socket: "/s")),
            Self.image([CheckpointEditsTests.thread(profile: "p", size: 33), memory]),
        ]
        let faults = await Fuzz.run([
            FuzzTarget("the list of facts", [Array(Self.facts.utf8)]) { bytes in
                var facts = KernelFacts(encoded: String(rawBytes: bytes))
                facts.forgetConnections()
                for (name, value) in facts.values {
                    _ = facts.difference(name, to: KernelFacts())
                    _ = Repair.subject(of: name).flatMap { Repair(detail: $0.detail, value: value) }
                }
                return KernelFacts(encoded: facts.encoded) == facts ? nil : "they are written in another way"
            },
            FuzzTarget("CRIU's files", images) { bytes in
                guard var image = CheckpointImage(bytes) else { return nil }
                var remaps = image.messages
                _ = image.messages.first.map { LateMemory(map: map, memory: $0, threads: remaps, pageSize: 4_096) }
                CheckpointEdits.rename(
                    &image.messages, remaps: &remaps, names: ["/old": "/new"], sockets: [.init(number: 99, path: "/t")])
                for index in image.messages.indices {
                    for name in ["core-1.img", "mm-1.img"] {
                        CheckpointEdits.adapt(
                            &image.messages[index], of: name, to: .init(auxiliaryVector: [], profile: "q"))
                    }
                }
                return CheckpointImage(image.encoded) == image ? nil : "it is written in another way"
            },
            FuzzTarget("maps of pages", [map.encoded]) { bytes in
                guard let image = CheckpointImage(bytes), let whole = PageMap(image, pageSize: 16_384),
                    let split = LateMemory(map: image, memory: memory, threads: [], pageSize: 16_384)
                else { return nil }
                return (split.early + split.late).reduce(0) { $0 + $1.size } == whole.size ? nil : "pages are missing"
            },
            FuzzTarget("Docker's settings", [Array(SampleContainer.text.utf8)]) { bytes in
                guard let container = try? ContainerConfiguration(bytes, bundle: "/") else { return nil }
                _ = try? Creation(container, AppNetwork(SampleContainer.call), on: Creation.Device())
                return (try? JSONValue(container.document.encoded.rawBytes)) == container.document
                    ? nil : "they are written in another way"
            },
        ])
        #expect(faults.isEmpty, "\(faults)")
    }
}
