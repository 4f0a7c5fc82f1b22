import CSodium
public import Contracts

extension Digest {
    /// BLAKE2b-256 (RFC 7693) of `bytes`, keyed with nothing, of 32 bytes.
    ///
    /// - Parameter domain: what the bytes are, so that a hash of one kind of thing is never one of another.
    public init(of bytes: [UInt8], domain: String) {
        Sodium.prepare()
        var writer = ByteWriter()
        writer.text(domain)
        writer.raw(bytes)
        let input = writer.bytes
        var output = [UInt8](repeating: 0, count: Digest.count)
        let status = crypto_generichash(&output, output.count, input, UInt64(input.count), nil, 0)
        precondition(status == 0, "BLAKE2b-256 takes any input")
        self.init(unchecked: output)
    }

    /// The same for bytes that come in pieces.
    ///
    /// - Parameter read: calls its argument with each of them.
    public init(domain: String, reading read: (([UInt8]) -> Void) throws -> Void) rethrows {
        Sodium.prepare()
        let digest = StreamingDigest()
        digest.update(ByteWriter.bytes { $0.text(domain) })
        try read(digest.update)
        self = digest.finish()
    }

    /// Its first eight bytes.
    public var number: UInt64 { bytes.prefix(8).reduce(0) { $0 << 8 | UInt64($1) } }

    /// libsodium computes it with the same portable code on every CPU, so its speed compares them.
    public init(sha256Of bytes: [UInt8]) {
        Sodium.prepare()
        var output = [UInt8](repeating: 0, count: Digest.count)
        crypto_hash_sha256(&output, bytes, UInt64(bytes.count))
        self.init(unchecked: output)
    }
}

extension Genesis {
    /// The chain's name, which every vote carries.
    public var hash: Digest { Digest(of: encoded, domain: "poise/genesis-hash/4") }
}

/// The chain's random seed. Each block adds its builder's VRF output, so nobody can choose or predict the seed.
public enum ChainSeed {
    private static let domain = "poise/seed/1"

    /// The seed before the first block.
    public static func initial(genesis: Digest) -> Digest { Digest(of: genesis.bytes, domain: domain) }

    /// The seed after a block whose builder's VRF has this output.
    public static func next(after seed: Digest, _ output: VRFOutput) -> Digest {
        Digest(of: seed.bytes + output.bytes, domain: domain)
    }
}

/// Files that are too large for the chain. It has the digest of an archive with them, and the archives travel in an image.
extension AppSpecification {
    public static func digest(ofArchive bytes: [UInt8]) -> Digest { Digest(of: bytes, domain: "poise/files/1") }

    /// The repository of such images on each device.
    public static let filesRepository = "poise-files"

    /// The image with the app's archives, whose names are their digests; nil if it has none.
    public var filesImage: String? {
        let digests = Set(files.compactMap(\.archive)).sorted { $0.bytes.lexicographicallyPrecedes($1.bytes) }
        guard !digests.isEmpty else { return nil }
        let all = Self.digest(ofArchive: digests.flatMap(\.bytes))
        return "\(Self.filesRepository):\(Hex.encode(all.bytes.prefix(16)))"
    }
}

extension AppFile {
    /// Differs if the content does.
    public var fingerprint: String {
        if isFolder, archive == nil { return ShippedFolder.folderFingerprint }
        return Hex.encode((archive ?? Digest(of: content.bytes, domain: "poise/file/1")).bytes.prefix(8))
    }
}

extension DataPart {
    public static let anonymousPrefix = "poise-image-"

    /// Docker's name for a volume that Poise has made. It is the same on every device.
    public var volumeName: String {
        guard name.kind == .image, let target else { return name.name }
        return
            "\(Self.anonymousPrefix)\(name.name)-\(Digest(of: Array(target.utf8), domain: "poise/image-volume/1").short)"
    }
}

/// libsodium, told once to choose the fastest code that this processor can run.
enum Sodium {
    private static let ready = sodium_init() >= 0

    /// Call before any other function of libsodium.
    static func prepare() { precondition(ready, "libsodium can't be initialised") }
}
