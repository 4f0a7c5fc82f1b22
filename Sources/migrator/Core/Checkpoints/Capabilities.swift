import Contracts

/// Rights of root that a process can have (capabilities(7)).
public struct Capabilities: OptionSet, Sendable {
    public let rawValue: UInt64
    public init(rawValue: UInt64) { self.rawValue = rawValue }

    /// In the order of the kernel's numbers.
    private static let names = """
        CHOWN DAC_OVERRIDE DAC_READ_SEARCH FOWNER FSETID KILL SETGID SETUID SETPCAP LINUX_IMMUTABLE
        NET_BIND_SERVICE NET_BROADCAST NET_ADMIN NET_RAW IPC_LOCK IPC_OWNER SYS_MODULE SYS_RAWIO SYS_CHROOT
        SYS_PTRACE SYS_PACCT SYS_ADMIN SYS_BOOT SYS_NICE SYS_RESOURCE SYS_TIME SYS_TTY_CONFIG MKNOD LEASE
        AUDIT_WRITE AUDIT_CONTROL SETFCAP MAC_OVERRIDE MAC_ADMIN SYSLOG WAKE_ALARM BLOCK_SUSPEND AUDIT_READ
        PERFMON BPF CHECKPOINT_RESTORE
        """.split(whereSeparator: \.isWhitespace).map(String.init)

    /// What Docker gives to containers.
    private static let standard = Capabilities(
        """
        CHOWN DAC_OVERRIDE FOWNER FSETID KILL SETGID SETUID SETPCAP NET_BIND_SERVICE NET_RAW SYS_CHROOT
        MKNOD AUDIT_WRITE SETFCAP
        """.split(whereSeparator: \.isWhitespace).map(String.init))

    /// - Parameter names: as in a Compose file, such as `NET_ADMIN`, `CAP_NET_ADMIN` or `ALL`.
    public init(_ names: [String]) {
        var value: UInt64 = 0
        for name in names.map({ $0.uppercased() }) {
            if name == "ALL" { value = .max }
            let short = name.hasPrefix("CAP_") ? String(name.dropFirst(4)) : name
            if let number = Self.names.firstIndex(of: short) { value |= 1 << UInt64(number) }
        }
        self.init(rawValue: value)
    }

    /// Those that the processes of an app can have at most.
    public init(of options: ContainerOptions) {
        guard !options.privileged else {
            self.init(rawValue: .max)
            return
        }
        let added = Capabilities(options.addedCapabilities)
        let dropped = Capabilities(options.droppedCapabilities)
        // As Docker has it, an added one counts more than `ALL` dropped ones.
        self = dropped.rawValue == .max ? added : Self.standard.union(added).subtracting(dropped)
    }
}
