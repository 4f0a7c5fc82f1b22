import Contracts
import Identity
import Testing

/// The environment and files of apps are encrypted in the chain.
@Suite struct SiteSecretTests {
    private let secret = SiteSecret(operatorKey: SigningKey(seed: Array(0..<32))!)

    private func app(_ name: String = "web", password: String = "hunter2") -> AppSpecification {
        AppSpecification(
            name: name, image: "web:1", environment: ["PASSWORD": password, "EMPTY": ""],
            files: [AppFile(path: "/etc/key", content: [0, 255, 7]), AppFile(path: "/etc/d", isFolder: true)])
    }

    @Test func onlyTheSecretDecryptsAnApp() throws {
        let encrypted = secret.encrypt(app())
        #expect(SiteSecret.isEncrypted(encrypted) && !SiteSecret.isEncrypted(app()))
        #expect(encrypted.environment["PASSWORD"]?.contains("hunter2") == false)
        #expect(encrypted.files[0].content.bytes != [0, 255, 7])
        #expect(secret.decrypt(encrypted) == app())
        #expect(SiteSecret(operatorKey: SigningKey(seed: Array(1..<33))!).decrypt(encrypted) == nil)
    }

    @Test func aSealedAppShowsOnlyWhatThePlannerNeeds() throws {
        var plain = app()
        (plain.command, plain.entrypoint, plain.user, plain.workingDirectory) = (["-a", "hunter2"], [], "hunter2", "/")
        plain.healthCheck = AppHealthCheck(test: ["CMD", "hunter2"], interval: 5_000)
        plain.labels = ["hunter2": "hunter2", "poise.backup": "6h", AppSpecification.projectLabel: "shop"]
        (plain.environment["hunter2"], plain.options.hosts) = ("", ["hunter2": "10.0.0.1"])
        let sealed = secret.seal(secret.encrypt(plain))
        #expect(!String(decoding: sealed.encoded, as: UTF8.self).contains("hunter2"))
        #expect(sealed.project == "shop" && sealed.backupInterval == plain.backupInterval)
        #expect(sealed.healthCheck == AppHealthCheck(test: ["CMD"], interval: 5_000))
        #expect(secret.decrypt(try AppSpecification(encoded: sealed.encoded)) == plain)
        #expect(secret.seal(secret.encrypt(sealed)) == sealed && secret.seal(secret.encrypt(plain)) == sealed)
        var other = sealed
        other.name = "other"
        other.files = []
        #expect(secret.decrypt(other) == nil)
    }

    /// Otherwise each submission would restart all apps.
    @Test func equalValuesHaveEqualCiphertexts() {
        #expect(secret.encrypt(app()) == secret.encrypt(app()))
        #expect(secret.encrypt(secret.encrypt(app())) == secret.encrypt(app()))
        #expect(secret.encrypt(app(password: "other")) != secret.encrypt(app()))
    }

    /// A member that lies can't give one app the secrets of another.
    @Test func aValueBelongsToOnePlace() throws {
        var other = secret.encrypt(app("other"))
        other.environment["PASSWORD"] = secret.encrypt(app()).environment["PASSWORD"]
        #expect(secret.decrypt(other) == nil)
        var damaged = secret.encrypt(app())
        damaged.files[0].content.bytes[30] ^= 1
        #expect(secret.decrypt(damaged) == nil)
    }

    @Test func theLongestValueFits() throws {
        let long = secret.encrypt(app(password: String(repeating: "x", count: AppSpecification.textLimit)))
        #expect(try AppSpecification(encoded: long.encoded) == long)
    }
}
