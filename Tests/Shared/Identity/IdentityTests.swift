import Contracts
import Identity
import Machine
import Testing

@Suite struct IdentityTests {
    /// Released clusters know the public key that `wg pubkey` makes of the digest as it is.
    @Test func theTunnelKeyIsClampedAndHasTheReleasedPublicKey() throws {
        let key = try #require(SigningKey(seed: Array(repeating: 1, count: 32)))
        #expect(key.tunnelKeys.public == "X/S5UnATTHdpxq1Mlb7uS3GObUdXtVi+DqRMXmY2JGk=")
        for byte in UInt8.min...63 {
            let key = try #require(SigningKey(seed: Array(repeating: byte, count: 32)))
            let secret = try #require(Base64Bytes.decode(key.tunnelKeys.secret))
            #expect(secret[0] & 7 == 0 && secret[31] >> 6 == 1, "seed \(byte)")
        }
    }

    /// RFC 8032, section 7.1: TEST 1, 2, 3 and SHA(abc).
    @Test(arguments: [
        (
            "9d61b19deffd5a60ba844af492ec2cc44449c5697b326919703bac031cae7f60",
            "d75a980182b10ab7d54bfed3c964073a0ee172f3daa62325af021a68f707511a", "",
            "e5564300c360ac729086e2cc806e828a84877f1eb8e5d974d873e065224901555fb8821590a33bacc61e39701cf9b46bd25bf5f0595bbe24655141438e7a100b"
        ),
        (
            "4ccd089b28ff96da9db6c346ec114e0f5b8a319f35aba624da8cf6ed4fb8a6fb",
            "3d4017c3e843895a92b70aa74d1b7ebc9c982ccf2ec4968cc0cd55f12af4660c", "72",
            "92a009a9f0d4cab8720e820b5f642540a2b27b5416503f8fb3762223ebdb69da085ac1e43e15996e458f3613d0f11d8c387b2eaeb4302aeeb00d291612bb0c00"
        ),
        (
            "c5aa8df43f9f837bedb7442f31dcb7b166d38535076f094b85ce3a2e0b4458f7",
            "fc51cd8e6218a1a38da47ed00230f0580816ed13ba3303ac5deb911548908025", "af82",
            "6291d657deec24024827e69c3abe01a30ce548a284743a445e3680d7db5ac3ac18ff9b538d16f290ae67f760984dc6594a7c15e9716ed28dc027beceea1ec40a"
        ),
        (
            "833fe62409237b9d62ec77587520911e9a759cec1d19755b7da901b96dca3d42",
            "ec172b93ad5e563bf4932c70e1245034c35467ef2efd4d64ebf819683467e2bf",
            "ddaf35a193617abacc417349ae20413112e6fa4e89a97ea20a9eeee64b55d39a2192992a274fc1a836ba3c23a3feebbd454d4423643ce80e2a9ac94fa54ca49f",
            "dc2a4459e7369633a52b1bf277839a00201009a3efbf3ecb69bea2186c26b58909351fc9ac90b3ecfdfbc7c66431e0303dca179c138ac17ad9bef1177331a704"
        ),
    ])
    func signsAsRFC8032(_ seed: String, _ publicKey: String, _ message: String, _ signature: String) throws {
        let key = try #require(Hex.decode(seed).flatMap(SigningKey.init(seed:)))
        let bytes = try #require(Hex.decode(message))
        #expect(key.nodeID.description == publicKey)
        #expect(key.sign(bytes).description == signature)
        #expect(key.nodeID.verifies(key.sign(bytes), of: bytes))
    }

    @Test func aSeedHas32Bytes() {
        for count in [0, 31, 33, 64] { #expect(SigningKey(seed: [UInt8](repeating: 1, count: count)) == nil) }
    }

    @Test(arguments: 0..<20 as Range<UInt64>) func nothingElseVerifies(seed: UInt64) throws {
        var arbitrary = Arbitrary(seed: seed)
        let (key, other) = (
            try #require(SigningKey(seed: arbitrary.bytes(32))), try #require(SigningKey(seed: arbitrary.bytes(32)))
        )
        let message = arbitrary.bytes(1 + arbitrary.below(200))
        let signature = key.sign(message)
        #expect(key.nodeID.verifies(signature, of: message))
        #expect(!other.nodeID.verifies(signature, of: message), "seed \(seed)")
        #expect(!key.nodeID.verifies(signature, of: message + [0]), "seed \(seed)")
        #expect(!key.nodeID.verifies(signature, of: Array(message.dropLast())), "seed \(seed)")
        for bit in stride(from: arbitrary.below(7), to: 512, by: 7) {
            var bytes = signature.bytes
            bytes[bit / 8] ^= 1 << UInt8(bit % 8)
            #expect(!key.nodeID.verifies(Signature(unchecked: bytes), of: message), "seed \(seed), bit \(bit)")
        }
        for bit in stride(from: arbitrary.below(7), to: 8 * message.count, by: 7) {
            var bytes = message
            bytes[bit / 8] ^= 1 << UInt8(bit % 8)
            #expect(!key.nodeID.verifies(signature, of: bytes), "seed \(seed), bit \(bit)")
        }
    }

    /// A second valid signature of one message could be made from the first by adding the group's order to its second
    /// half (RFC 8032, section 5.1.7); keys of small order verify anything. Both must be refused.
    @Test func signaturesAreNotMalleable() throws {
        let order = try #require(
            Hex.decode("edd3f55c1a631258d69cf7a2def9de1400000000000000000000000000000010"))
        let key = try #require(SigningKey(seed: [UInt8](repeating: 7, count: 32)))
        var bytes = key.sign([1, 2, 3]).bytes
        var carry = 0
        for index in 0..<32 {
            let sum = Int(bytes[32 + index]) + Int(order[index]) + carry
            bytes[32 + index] = UInt8(sum & 255)
            carry = sum >> 8
        }
        #expect(carry == 0)
        #expect(!key.nodeID.verifies(Signature(unchecked: bytes), of: [1, 2, 3]))

        let identity = [UInt8](repeating: 0, count: 32).enumerated().map { $0.offset == 0 ? 1 : $0.element } as [UInt8]
        let anything = Signature(unchecked: identity + [UInt8](repeating: 0, count: 32))
        #expect(!NodeID(unchecked: identity).verifies(anything, of: [1, 2, 3]))
        #expect(!NodeID(unchecked: [UInt8](repeating: 0, count: 32)).verifies(.zero, of: [1, 2, 3]))
        #expect(!NodeID(unchecked: [UInt8](repeating: 255, count: 32)).verifies(.zero, of: []))
    }

    /// Computed by Python's hashlib.
    @Test func digestsAreBLAKE2b() {
        #expect(
            Digest(of: [], domain: "").description
                == "11da6d1f761ddf9bdb4c9d6e5303ebd41f61858d0a5647a1a7bfe089bf921be9")
        #expect(
            Digest(of: Array("abc".utf8), domain: "poise/site/1").description
                == "29575defbd51d802a43068e4ab1104891c53fef0b99986a5275b996e9d993aae")
        let large = (0..<1_000_000).map { UInt8(truncatingIfNeeded: $0) }
        #expect(
            Digest(of: large, domain: "poise/test/1").description
                == "bae9bda75d7b68fdd56494e437a5123dd1f71fec7c934fa2b2ddfee8ee35e09d")
        // A domain's end can't be moved into the bytes.
        #expect(Digest(of: Array("bc".utf8), domain: "a") != Digest(of: Array("c".utf8), domain: "ab"))
    }
}

@Suite struct SplitMix64Tests {
    /// The first numbers of the authors' own program for these seeds.
    @Test func givesTheReferencesNumbers() {
        var random = SplitMix64(seed: 1_234_567)
        #expect(
            (0..<5).map { _ in random.next() } == [
                6_457_827_717_110_365_317, 3_203_168_211_198_807_973, 9_817_491_932_198_370_423,
                4_593_380_528_125_082_431, 16_408_922_859_458_223_821,
            ])
        random = SplitMix64(seed: 0)
        #expect(
            (0..<3).map { _ in random.next() } == [0xE220_A839_7B1D_CDAF, 0x6E78_9E6A_A1B9_65F4, 0x06C4_5D18_8009_454F])
    }

    @Test(arguments: [1, 2, 3, 10, 1_000, 1 << 32, (1 << 63) + 1, .max] as [UInt64])
    func staysBelowItsBound(_ bound: UInt64) {
        var random = SplitMix64(seed: bound)
        for _ in 0..<1_000 { #expect(random.next(below: bound) < bound) }
    }

    /// Chi-square over equal parts of the range. With 15 degrees of freedom a fair generator exceeds 37.7 once in a
    /// thousand seeds; this seed is fixed. Three quarters of 2^64 is where a plain remainder is worst: it would score
    /// thousands.
    @Test(arguments: [16, 48, 3 << 62, .max - 15] as [UInt64]) func numbersAreSpreadEvenly(_ bound: UInt64) {
        var random = SplitMix64(seed: 20_240_501)
        let (parts, draws) = (16, 32_000)
        var counts = [Int](repeating: 0, count: parts)
        for _ in 0..<draws {
            let number = random.next(below: bound)
            let product = number.multipliedFullWidth(by: UInt64(parts))
            counts[Int(bound.dividingFullWidth(product).quotient)] += 1
        }
        let expected = Double(draws) / Double(parts)
        let chiSquare = counts.reduce(0) { $0 + (Double($1) - expected) * (Double($1) - expected) / expected }
        #expect(chiSquare < 37.7, "\(counts)")
    }

    @Test(arguments: [
        0...0, -1...1, Int.min...Int.max, Int.min...0, -1...Int.max, Int.max...Int.max, Int.min...Int.min,
    ])
    func closedRangesOfAnyWidth(_ range: ClosedRange<Int>) {
        var random = SplitMix64(seed: 3)
        var seen: Set<Int> = []
        for _ in 0..<200 {
            let number = random.next(in: range)
            #expect(range.contains(number))
            seen.insert(number)
        }
        if (0...2).contains(range.upperBound &- range.lowerBound) {
            #expect(seen == Set(range))
        } else {
            #expect(seen.count > 190)
        }
    }
}
