/// The images that Poise has brought to this device, and for how long no app has needed them.
public struct LoadedImages: Codable, Hashable, Sendable {
    /// Milliseconds after which an image that no app needs is removed.
    static let keptFor: Int64 = 24 * 3_600 * 1_000
    private static let limit = 1_000

    /// By name: milliseconds for which this device has run since an app needed the image.
    private var unneeded: [String: Int64] = [:]

    public init() {}

    public mutating func add(_ image: String) {
        if unneeded.count < Self.limit { unneeded[image] = 0 }
    }

    public func has(_ image: String) -> Bool { unneeded[image] != nil }

    public mutating func remove(_ image: String) { unneeded[image] = nil }

    /// - Parameters:
    ///   - needed: the images of the site's apps.
    ///   - passed: milliseconds since the last call.
    /// - Returns: the images to remove, in ascending order.
    public mutating func update(needed: Set<String>, passed: Int64) -> [String] {
        for (image, time) in unneeded { unneeded[image] = needed.contains(image) ? 0 : time + passed }
        return unneeded.filter { $0.value >= Self.keptFor }.keys.sorted()
    }
}
