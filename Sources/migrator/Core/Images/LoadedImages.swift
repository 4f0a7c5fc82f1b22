/// The images that Poise has brought to this device, and for how long no app has needed them.
public struct LoadedImages: Codable, Hashable, Sendable {
    /// Milliseconds after which an image that no app needs is removed.
    static let keptFor: Int64 = 24 * 3_600 * 1_000
    private static let limit = 1_000

    /// By name: milliseconds for which this device has run since an app needed the image.
    private var unneeded: [String: Int64] = [:]
    /// The IDs of the images that apps have had here, the newest last. One that has lost its name to a newer build or
    /// pull is nobody else's.
    private var used: [String]?

    public init() {}

    public mutating func add(_ image: String) {
        if unneeded.count < Self.limit { unneeded[image] = 0 }
    }

    public func has(_ image: String) -> Bool { unneeded[image] != nil }

    /// Whether Poise may remove an image once no app needs it.
    public func owns(_ id: String, names: [String]) -> Bool {
        // Docker lists `web` as `web:latest`.
        names.isEmpty
            ? has(id) || used?.contains(id) == true
            : names.allSatisfy { has($0) || $0.hasSuffix(":latest") && has(String($0.dropLast(":latest".count))) }
    }

    public mutating func noteUse(of id: String) {
        if used?.contains(id) != true { used = (used ?? []).suffix(Self.limit) + [id] }
    }

    /// Takes over the images that apps have had, and that have no name any more.
    public mutating func adopt(unnamed ids: [String]) {
        for id in ids where used?.contains(id) == true && !has(id) { add(id) }
    }

    public mutating func remove(_ image: String) {
        unneeded[image] = nil
        used?.removeAll { $0 == image }
    }

    /// - Parameters:
    ///   - needed: the images of the site's apps.
    ///   - passed: milliseconds since the last call.
    /// - Returns: the images to remove, in ascending order.
    public mutating func update(needed: Set<String>, passed: Int64) -> [String] {
        for (image, time) in unneeded { unneeded[image] = needed.contains(image) ? 0 : time + passed }
        return unneeded.filter { $0.value >= Self.keptFor }.keys.sorted()
    }
}
