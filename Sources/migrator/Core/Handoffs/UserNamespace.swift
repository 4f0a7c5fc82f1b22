public import Contracts

/// Which users of the device the users of its apps are, if Docker has the setting `userns-remap`.
///
/// An app's checkpoint and files have these numbers. So an app moves only between devices with the same ones.
public struct UserNamespace: Codable, Hashable, Sendable {
    /// The device's user and group that an app's root is, such as `100000.100000`.
    public var root: String

    public init(root: String) { self.root = root }

    /// Who owns a file from beside the Compose file. One that a container has made has the device's numbers.
    public func onDevice(owner: UInt32, group: UInt32) -> (owner: UInt32, group: UInt32) {
        let offsets = root.split(separator: ".").compactMap { UInt32($0) }
        func shifted(_ number: UInt32, by offset: UInt32) -> UInt32 { number < offset ? number &+ offset : number }
        return (shifted(owner, by: offsets.first ?? 0), shifted(group, by: offsets.last ?? 0))
    }

    public func onDevice(_ state: FileState) -> FileState {
        var shifted = state
        (shifted.owner, shifted.group) = onDevice(owner: state.owner, group: state.group)
        return shifted
    }

    /// Why an app can't move between two devices; nil if it can.
    public static func refusal(source: Self?, target: Self?) -> String? {
        guard source != target else { return nil }
        let (there, here) = (source?.root ?? "not set", target?.root ?? "not set")
        let advice =
            source == nil || target == nil
            ? "use the same setting in /etc/docker/daemon.json on all devices"
            : "write the same numbers into /etc/subuid and /etc/subgid on all devices"
        return "Docker's userns-remap differs: it is \(there) at the source and \(here) at the target: \(advice)"
    }
}
