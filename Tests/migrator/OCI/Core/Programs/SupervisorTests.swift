import OCICore
import Testing

@Suite struct SupervisorTests {
    /// The stack of an s6-svscan with room for four services. Both trees have three, in the order 0, 1, 2.
    private struct Stack {
        static let base: UInt = 0x7FFC_0000_0000
        static let services = 0x400
        static let byFolder = 0x300
        static let byProcess = 0x200

        var bytes = [UInt8](repeating: 0, count: 0x500)

        init(folders: [(device: UInt64, inode: UInt64)]) {
            putPool(Self.services, itemSize: 48, at: 0x100)
            for (index, folder) in folders.enumerated() {
                put(folder.device.nativeBytes + folder.inode.nativeBytes, at: Self.services + 48 * index)
            }
            for (header, nodes) in [(0x40, Self.byFolder), (0x80, Self.byProcess)] {
                putPool(nodes, itemSize: 16, at: header)
                put(UInt32(1).nativeBytes, at: header + 32)
                put((Self.base + 0x100).nativeBytes, at: header + 56)
                let content: [UInt32] = [0, 4, 4, 0, 1, 0, 2, 0, 2, 4, 4, 0]
                put(content.flatMap(\.nativeBytes), at: nodes)
            }
        }

        mutating func put(_ new: [UInt8], at place: Int) { bytes.replaceSubrange(place..<place + new.count, with: new) }

        private mutating func putPool(_ start: Int, itemSize: UInt32, at place: Int) {
            put((Self.base + UInt(start)).nativeBytes + Self.base.nativeBytes, at: place)
            put(itemSize.nativeBytes + UInt32(4).nativeBytes, at: place + 16)
        }

        var corrections: [(address: UInt, bytes: [UInt8])] { ServiceTree(stack: bytes, at: Self.base).corrections }

        func order(_ nodes: Int) -> [UInt32] { (0..<3).map { bytes.native(at: nodes + 16 * $0) } }
    }

    @Test func onlyTheTreeOfFoldersGetsTheNewOrder() {
        var stack = Stack(folders: [(8, 5), (7, 900), (7, 30)])
        for (address, bytes) in stack.corrections { stack.put(bytes, at: Int(address - Stack.base)) }
        #expect(stack.order(Stack.byFolder) == [2, 1, 0] && stack.order(Stack.byProcess) == [0, 1, 2])
        #expect(stack.corrections.isEmpty)
    }

    @Test func aStackWithoutATreeStaysAsItIs() {
        var circle = Stack(folders: [(7, 3), (7, 2), (7, 1)])
        circle.put(UInt32(1).nativeBytes, at: Stack.byFolder + 4)
        #expect(circle.corrections.isEmpty)
        #expect(ServiceTree(stack: Array(repeating: 16, count: 4_096), at: Stack.base).corrections.isEmpty)
    }

    /// The stack comes from another device.
    @Test(arguments: [0, 3, 16, 255] as [UInt8]) func noDamagedByteLeadsOutOfTheStack(_ byte: UInt8) {
        let whole = Stack(folders: [(7, 3), (7, 2), (7, 1)])
        for place in whole.bytes.indices {
            var stack = whole
            stack.bytes[place] = byte
            #expect(stack.corrections.allSatisfy { $0.address - Stack.base <= whole.bytes.count - 4 }, "byte \(place)")
        }
    }
}
