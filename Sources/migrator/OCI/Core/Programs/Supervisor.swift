/// A program that knows its services by the device and inode numbers of their folders. If these differ at a scan, it
/// ends all services and starts them anew. Each service has a child of the scanner, which works in that folder.
package struct Supervisor: Equatable, Sendable {
    package static let runit = Self(scanner: "runsvdir", child: "runsv")
    package static let s6 = Self(scanner: "s6-svscan", child: "s6-supervise")
    package static let daemontools = Self(scanner: "svscan", child: "supervise")
    package static let all = [runit, s6, daemontools]

    /// The names of the processes.
    package let scanner: String
    package let child: String
}

/// The search tree in which s6-svscan keeps its services since version 2.12, ordered by the numbers of their folders.
///
/// The new numbers of a restore have another order, so searches would miss services. The tree keeps its shape, and its
/// nodes get the services in the new order. It lies on the stack, in the structures `avltreen` and `genset` of skalibs.
package struct ServiceTree {
    /// An array with the capacity for all services.
    private struct Pool {
        var start: Int
        var itemSize: Int
        var capacity: Int
    }

    private static let nodeSize = 16
    /// Where an `avltreen` has its root, and the address of the services.
    private static let rootOffset = 32
    private static let servicesOffset = 56

    private let stack: [UInt8]
    private let base: UInt

    /// - Parameter base: the address of the stack's first byte.
    package init(stack: [UInt8], at base: UInt) {
        self.stack = stack
        self.base = base
    }

    /// What to write at which address. It is empty if the order is right, or if this version of s6 has no tree.
    package var corrections: [(address: UInt, bytes: [UInt8])] {
        // A second tree is ordered by process IDs. s6 allocates it later, so its nodes have lower addresses.
        let trees = stride(from: 0, to: stack.count - Self.servicesOffset, by: 8).compactMap(tree)
        guard let tree = trees.max(by: { $0.nodes.start < $1.nodes.start }),
            let places = placesInOrder(from: tree.root, tree.nodes)
        else { return [] }
        func key(of service: Int) -> (device: UInt64, inode: UInt64) {
            let start = tree.services.start + service * tree.services.itemSize
            return (stack.native(at: start), stack.native(at: start + 8))
        }
        let old = places.map(number)
        let new = old.sorted { key(of: $0) < key(of: $1) }
        return places.indices.filter { old[$0] != new[$0] }.map {
            (base + UInt(places[$0]), UInt32(new[$0]).nativeBytes)
        }
    }

    private func number(at place: Int) -> Int { Int(stack.native(at: place, as: UInt32.self)) }

    /// Where in the stack a pointer leads; nil if it leads out of it.
    private func target(ofPointerAt place: Int) -> Int? {
        let address = stack.native(at: place, as: UInt.self)
        return address >= base && address - base < stack.count ? Int(address - base) : nil
    }

    private func pool(at place: Int) -> Pool? {
        guard let start = target(ofPointerAt: place), target(ofPointerAt: place + 8) != nil else { return nil }
        let pool = Pool(start: start, itemSize: number(at: place + 16), capacity: number(at: place + 20))
        let fits = pool.itemSize >= Self.nodeSize && pool.capacity <= (stack.count - start) / pool.itemSize
        return fits ? pool : nil
    }

    private func tree(at place: Int) -> (nodes: Pool, root: Int, services: Pool)? {
        guard stack[place + 16] == Self.nodeSize, let nodes = pool(at: place), nodes.itemSize == Self.nodeSize,
            let services = target(ofPointerAt: place + Self.servicesOffset).flatMap(pool),
            services.capacity == nodes.capacity
        else { return nil }
        return (nodes, number(at: place + Self.rootOffset), services)
    }

    /// A node has the number of its service, and those of its two children. A number beyond the capacity is none.
    ///
    /// - Returns: where the nodes are, from left to right; nil if they form no tree.
    private func placesInOrder(from root: Int, _ nodes: Pool) -> [Int]? {
        var places: [Int] = []
        var ancestors: [Int] = []
        var next = root
        while places.count + ancestors.count <= nodes.capacity {
            if next < nodes.capacity {
                let place = nodes.start + next * Self.nodeSize
                guard number(at: place) < nodes.capacity else { return nil }
                ancestors.append(place)
                next = number(at: place + 4)
            } else if let place = ancestors.popLast() {
                places.append(place)
                next = number(at: place + 8)
            } else {
                return places
            }
        }
        return nil
    }
}
