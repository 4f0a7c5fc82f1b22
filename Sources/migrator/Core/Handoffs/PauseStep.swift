/// A part of the time for which an app stands still in a move.
public struct PauseStep: Codable, Hashable, Sendable {
    /// For people.
    public var name: String
    public var microseconds: Int64

    /// The steps between marks, in the order of time. The first mark is the beginning.
    public static func between(_ marks: [PauseMark]) -> [PauseStep] {
        let marks = marks.sorted { $0.time < $1.time }
        return zip(marks, marks.dropFirst()).map { PauseStep(name: $1.name, microseconds: $1.time - $0.time) }
    }

    /// What another device has said, within limits.
    public static func bounded(_ steps: [PauseStep]) -> [PauseStep] {
        steps.prefix(20).map {
            PauseStep(name: String($0.name.prefix(60)), microseconds: min(max(0, $0.microseconds), 3_600_000_000))
        }
    }
}

/// The end of a ``PauseStep``.
public struct PauseMark: Hashable, Sendable {
    public var name: String
    /// Microseconds of the device's monotonic clock.
    public var time: Int64

    public init(_ name: String, at time: Int64) { (self.name, self.time) = (name, time) }

    /// - Parameter text: of the container runtime, with the time and the name on each line.
    public static func all(in text: String) -> [PauseMark] {
        text.split(separator: "\n").compactMap { line in
            Int64(line.prefix { $0 != " " }).map { PauseMark(String(line.drop { $0 != " " }.dropFirst()), at: $0) }
        }
    }
}
