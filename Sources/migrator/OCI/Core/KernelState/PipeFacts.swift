/// The owner and mode of an anonymous pipe. They decide who may open it again, as by `/dev/stdout` or `/dev/fd/63`.
/// runc makes the standard pipes of a restored app for root, and CRIU does so with the app's own.
package struct PipeAccess: Equatable, Sendable {
    /// In a checkpoint, with the encoding of ``KernelFacts``. It is a file of its own, because a runtime refuses an app
    /// for each fact that it doesn't know.
    package static let fileName = "pipe-owners"

    /// As the device numbers them. Both ends of a move have the same user namespace.
    package let user: UInt32
    package let group: UInt32
    package let mode: UInt32

    package init(user: UInt32, group: UInt32, mode: UInt32) {
        self.user = user
        self.group = group
        self.mode = mode & 0o777
    }

    package init?(_ text: String) {
        let numbers = text.words.compactMap { UInt32($0) }
        guard numbers.count == 3 else { return nil }
        self.init(user: numbers[0], group: numbers[1], mode: numbers[2])
    }

    package var text: String { "\(user) \(group) \(mode)" }
}

extension ProcessFacts {
    /// What an epoll waits for on one of its files.
    ///
    /// - Returns: the bytes of a `struct epoll_event`; nil if it doesn't wait for that file.
    package static func epollEvent(ofFile number: Int32, _ details: Fields) -> [UInt8]? {
        let entries = details.all.filter { $0.name == "tfd" }.map(\.value.words)
        guard let words = entries.first(where: { $0.count > 4 && Int32($0[0]) == number }),
            let events = UInt32(words[2], radix: 16), let data = UInt64(words[4], radix: 16)
        else { return nil }
        #if arch(x86_64)
            return events.nativeBytes + data.nativeBytes
        #else
            return events.nativeBytes.padded(to: 8) + data.nativeBytes
        #endif
    }
}
