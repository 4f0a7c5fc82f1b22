public import Contracts

/// Remembers when this device has first seen the newest image of each name, to tell how old that is.
///
/// Reproducible builds give all their images one date, such as 1970 or 1980. Times are milliseconds since 1970.
public struct ImageSightings: Codable, Hashable, Sendable {
    /// The year 2013. There were no images before.
    private static let earliestBuild: Int64 = 1_356_998_400_000

    private struct Sighting: Codable, Hashable {
        var content: Digest
        var time: Int64
    }

    private var sightings: [String: Sighting] = [:]

    public init() {}

    /// Notes the image that a name stands for now.
    ///
    /// - Parameters:
    ///   - built: the date in the image. It counts only if it is later than `previousBuild`.
    ///   - previousBuild: the date in the image that the app has; nil if that isn't known.
    /// - Returns: the image's age in milliseconds.
    public mutating func observe(
        _ content: Digest, named name: String, built: Int64?, previousBuild: Int64?, at now: Int64
    )
        -> Int64
    {
        if sightings[name]?.content != content { sightings[name] = Sighting(content: content, time: now) }
        var since = sightings[name]?.time ?? now
        if let built, let previousBuild, built > max(previousBuild, Self.earliestBuild) { since = min(since, built) }
        return max(0, now - since)
    }
}
