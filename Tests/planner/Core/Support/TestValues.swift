import Contracts
import FoundationEssentials

/// How many random sites a test tries. More by `POISE_SEEDS`.
let testSeeds = UInt64(ProcessInfo.processInfo.environment["POISE_SEEDS"] ?? "") ?? 60

/// For a test that needs many seeds. It gets fewer only if `POISE_SEEDS` is below that of `make test`.
func seeds(upTo count: UInt64) -> Range<UInt64> {
    let usual: UInt64 = 8
    return 0..<count * min(testSeeds, usual) / usual
}

extension Capacity {
    static let test = Capacity(
        cpuMillicores: 2_000, ramBytes: 1 << 30, diskBytesPerSecond: 1 << 20, networkBytesPerSecond: 1 << 20)
}

extension Facts {
    static let test = test(readingUpTo: SiteFormat.newest)

    static func test(readingUpTo format: UInt32) -> Facts {
        Facts(
            architecture: "aarch64", kernel: "6.12", engineVersion: "28", storageDriver: "overlay2", checkpoints: true,
            pageSize: 4_096, labels: [SiteFormat.label: "\(format)"])
    }
}

extension AppSpecification {
    static func test(_ name: String) -> AppSpecification {
        AppSpecification(name: name, image: "counter:1", restart: .unlessStopped)
    }
}
