import CLinux
import Glibc

/// Tells a file from all others that exist at the same time, whatever its name.
public struct FileIdentity: Hashable, Sendable, CustomStringConvertible {
    private let device: dev_t
    private let number: ino_t

    public init(_ status: stat) { (device, number) = (status.st_dev, status.st_ino) }

    /// - Returns: nil if nothing is at the path.
    public init?(at path: String) {
        var status = stat()
        guard stat(path, &status) == 0 else { return nil }
        self.init(status)
    }

    public var description: String { "\(device):\(number)" }
}

/// Tells a file from an earlier one at the same path.
public struct FileOrigin {
    public let number: UInt64
    /// When it was made, since 1970. Not every file system knows that.
    public let birth: (seconds: UInt64, nanoseconds: UInt64)?

    /// - Returns: nil if nothing is at the path. A link isn't followed.
    public init?(_ path: String) {
        let (withNumber, withBirth): (UInt32, UInt32) = (0x100, 0x800)
        var status = [UInt64](repeating: 0, count: 32)
        guard extended_status(AT_FDCWD, path, AT_SYMLINK_NOFOLLOW, withNumber | withBirth, &status) == 0 else {
            return nil
        }
        number = status[4]
        birth = status[0] & UInt64(withBirth) != 0 ? (status[10], status[11] & 0xFFFF_FFFF) : nil
    }
}
