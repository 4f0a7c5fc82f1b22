import CCurlOptions

/// Chooses the order of TLS 1.3 cipher suites for this device's CPU.
///
/// OpenSSL puts AES first, also on a Raspberry Pi 3 or 4, where ChaCha20 is several times as fast. Such a device
/// offers ChaCha20 first as a client, and insists on its own order as a server. All other servers follow the client's
/// order. So the other end needn't know of this rule.
public enum CipherPreference {
    /// The cipher suites in OpenSSL's notation; nil if its default order is right.
    public static let suites = suites(cpuSettings: poise_tls_cpu_settings().map { String(cString: $0) } ?? "")

    private static let chaChaFirst = "TLS_CHACHA20_POLY1305_SHA256:TLS_AES_256_GCM_SHA384:TLS_AES_128_GCM_SHA256"
    /// The bit for AES instructions in the first word of each of OpenSSL's capability vectors.
    private static let aesBits: [Substring: UInt64] = ["OPENSSL_ia32cap": 1 << 57, "OPENSSL_armcap": 1 << 2]

    /// - Parameter cpuSettings: as `openssl info -cpusettings` prints them, after the masks of the environment.
    static func suites(cpuSettings: String) -> String? {
        let parts = cpuSettings.split(separator: "=0x", maxSplits: 1)
        guard parts.count == 2, let aesBit = aesBits[parts[0]],
            let capabilities = UInt64(parts[1].prefix(while: \.isHexDigit), radix: 16)
        else { return nil }
        return capabilities & aesBit == 0 ? chaChaFirst : nil
    }
}
