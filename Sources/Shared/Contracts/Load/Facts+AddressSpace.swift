extension Facts {
    /// The label with ``addressBits``. Only a device whose kernel has a smaller address space than usual has it.
    public static let addressBitsLabel = "poise.address-bits"

    /// The bits of a process's addresses: 39 with the kernel of Raspberry Pi OS for pages of 4 KB, and 48 with
    /// Debian's.
    public var addressBits: Int { labels[Self.addressBitsLabel].flatMap { Int($0) } ?? usualAddressBits }

    public var usualAddressBits: Int { architecture == "aarch64" ? 48 : 47 }
}
