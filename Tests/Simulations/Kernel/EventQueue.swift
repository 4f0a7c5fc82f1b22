/// Events in the order of their times; those of one millisecond in the order in which they were added.
public struct EventQueue<Event> {
    @usableFromInline struct Entry {
        @usableFromInline var time: Int64
        /// Counts the events added.
        @usableFromInline var number: UInt32
        /// Where the event stands in ``events``.
        @usableFromInline var slot: UInt32

        @inlinable init(time: Int64, number: UInt32, slot: UInt32) {
            (self.time, self.number, self.slot) = (time, number, slot)
        }

        @inlinable func isBefore(_ other: Entry) -> Bool {
            time == other.time ? number < other.number : time < other.time
        }
    }

    /// A binary heap. Events stand apart from it, so that they are not copied while it is sorted.
    @usableFromInline var heap: [Entry] = []
    @usableFromInline var events: [Event?] = []
    @usableFromInline var freeSlots: [UInt32] = []
    @usableFromInline var count: UInt32 = 0

    public init() {}

    @inlinable public mutating func add(_ event: Event, at time: Int64) {
        count += 1
        let slot = freeSlots.popLast() ?? UInt32(events.count)
        if slot == events.count { events.append(event) } else { events[Int(slot)] = event }
        let entry = Entry(time: time, number: count, slot: slot)
        heap.append(entry)
        var child = heap.count - 1
        while child > 0, entry.isBefore(heap[(child - 1) / 2]) {
            heap[child] = heap[(child - 1) / 2]
            child = (child - 1) / 2
        }
        heap[child] = entry
    }

    /// Removes the first event if its time is not after `end`.
    @inlinable public mutating func next(until end: Int64 = .max) -> (time: Int64, event: Event)? {
        guard let first = heap.first, first.time <= end else { return nil }
        removeFirst()
        let event = events[Int(first.slot)].take()
        freeSlots.append(first.slot)
        return event.map { (first.time, $0) }
    }

    @inlinable mutating func removeFirst() {
        let moved = heap.removeLast()
        guard !heap.isEmpty else { return }
        var parent = 0
        while true {
            var least = 2 * parent + 1
            if least + 1 < heap.count, heap[least + 1].isBefore(heap[least]) { least += 1 }
            guard least < heap.count, heap[least].isBefore(moved) else { break }
            heap[parent] = heap[least]
            parent = least
        }
        heap[parent] = moved
    }
}

extension EventQueue.Entry: Sendable {}
extension EventQueue: Sendable where Event: Sendable {}
