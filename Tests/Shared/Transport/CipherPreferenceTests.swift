import Testing

@testable import Transport

@Suite struct CipherPreferenceTests {
    @Test(arguments: [
        "OPENSSL_armcap=0x81", "OPENSSL_ia32cap=0xfdfa3201078bfffd:0x0 env:~0x200000200000000",
    ])
    func chaChaComesFirstWithoutAESInstructions(_ settings: String) throws {
        let suites = try #require(CipherPreference.suites(cpuSettings: settings)).split(separator: ":")
        #expect(suites.first == "TLS_CHACHA20_POLY1305_SHA256")
        #expect(suites.contains("TLS_AES_128_GCM_SHA256"), "every client of TLS 1.3 has this one")
    }

    @Test(arguments: [
        "OPENSSL_armcap=0xbd", "OPENSSL_ia32cap=0xfffa3203078bfffd:0x40069c219c07ab", "OPENSSL_riscvcap=", "",
    ])
    func otherCPUsKeepTheDefault(_ settings: String) {
        #expect(CipherPreference.suites(cpuSettings: settings) == nil)
    }
}
