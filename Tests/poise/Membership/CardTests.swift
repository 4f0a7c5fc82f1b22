import Testing

@testable import poise

private func installer(_ name: String, megabytes: Int = 100) throws -> InstallerFile {
    let head = "#!/bin/sh\n# Installs Poise 1.2.3 on a device: sudo sh \(name)\n# With"
    return try #require(InstallerFile(head: head, bytes: megabytes * 1_000_000))
}

private func refusal(_ check: () throws -> Void) -> String {
    do { try check() } catch { return "\(error)" }
    return ""
}

@Suite struct CardTests {
    private let flashed = BootPartition(
        path: "/media/me/bootfs", names: ["cmdline.txt", "config.txt", "kernel8.img", "meta-data", "user-data"],
        userData: "#cloud-config\nhostname: cellar\nruncmd:\n  - [touch, /here]\n")

    private func request(_ line: String) throws -> CardRequest? {
        try typed("invite \(line)", as: InviteCommand.self).cardRequest
    }

    @Test(arguments: ["cellar", "cellar --replace --hours 3"])
    func leavesOtherInvitationsAlone(line: String) throws { #expect(try request(line) == nil) }

    @Test func takesItsOptionsFromAnyPlace() throws {
        let found = try #require(try request("--card=/a=b cellar --installer x.run --replace"))
        #expect(found.folder == "/a=b" && found.installer == "x.run")
    }

    @Test(arguments: ["a --card", "a --card=", "a --card --replace", "a --installer x", "a --card - --installer x"])
    func refusesIncompleteOptions(line: String) { #expect(throws: (any Error).self) { try request(line) } }

    @Test func theInstallerMustFit() throws {
        let limits = CardLimits(freeBytes: 150_000_000, cpu: flashed.cpu)
        try limits.check(installer("poise-1.2.3-arm64.run"))
        try limits.check(installer("poise.run"))
        #expect(refusal { try limits.check(installer("poise-1.2.3-amd64.run")) }.hasSuffix("poise-1.2.3-arm64.run"))
        #expect(refusal { try limits.check(installer("poise.run", megabytes: 140)) }.contains("150 MB free, and 160"))
        #expect(throws: Failure.self) { try CardLimits(ownVersion: "1.2.3").check(clusterVersion: "1.3.0") }
        #expect(InstallerFile(head: "#!/bin/sh\necho", bytes: 1) == nil)
    }

    @Test(arguments: ["", "#cloud-config\r\n\r\n  # nothing\r\n", CardLayout.hookText])
    func replacesOnlyVendorDataThatIsEmptyOrItsOwn(text: String) throws {
        var card = flashed
        card.vendorData = text
        try card.check()
        card.vendorData = "#cloud-config\npackages: [vim]\n"
        #expect(refusal { try card.check() }.contains("would overwrite"))
    }

    @Test(arguments: [
        ("vendor_data: {enabled: false}", true), ("vendor_data:\r\n  prefix: a\r\n  enabled: False\r\n", true),
        ("vendor_data:\n  # off\n\n  enabled: no\n", true), ("#vendor_data: {enabled: false}", false),
        ("vendor_data:\n  enabled: true\nntp:\n  enabled: false\n", false),
    ])
    func noticesUserDataThatSwitchesItOff(text: String, isOff: Bool) {
        var card = flashed
        card.userData += text
        #expect(refusal { try card.check() }.contains("switches vendor_data off") == isOff)
    }

    @Test func refusesOtherFolders() {
        var (own, root, older, disabled) = (flashed, flashed, flashed, flashed)
        own.path = "/boot/firmware"
        root.names = ["bin", "boot", "etc"]
        older.names = ["cmdline.txt", "config.txt", "firstrun.sh"]
        disabled.kernelOptions = "rootwait cloud-init=disabled\n"
        #expect(refusal { try own.check() }.contains("own system"))
        #expect(refusal { try root.check() }.contains("no boot partition"))
        #expect(refusal { try older.check() }.contains("doesn't use cloud-init"))
        #expect(refusal { try disabled.check() }.contains("switches cloud-init off"))
    }
}
