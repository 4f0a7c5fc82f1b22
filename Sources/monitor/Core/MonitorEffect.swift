import Contracts
import Machine

public enum MonitorEffect: Hashable, Sendable {
    /// Read the containers and answer with ``MonitorEvent/sampled(_:)`` or ``MonitorEvent/sampleFailed(_:reason:)``.
    case takeSample(SampleRequest)
    /// Replaces the newest load matrix and sends it to all readers.
    case publish(LoadMatrix)
    /// Removes the newest load matrix, because it is out of date.
    case withdraw
    /// Send ``MonitorEvent/sampleDue(now:)`` after so many milliseconds. There is one timer.
    case setTimer(afterMilliseconds: Int64)
    case countSampleFailure(SampleFailure)
    /// Once for each container and reason.
    case countLabelRefusal(LabelRefusal)
    case countMissingValues(MissingValue, Int)
    case log(LogLevel, String)
}

/// Which containers a sample has.
public enum SampleRequest: Hashable, Sendable {
    /// All, and perhaps what Docker says about the device. Those with the IDs in `unread` need no counters.
    case all(describingEngine: Bool, unread: Set<String> = [])
    /// Those of these that still run.
    case only([ContainerReading])
}

/// Why no sample could be taken.
public enum SampleFailure: String, Hashable, Sendable, CaseIterable {
    /// Nothing listens on Docker's socket.
    case unreachable
    case timeout
    /// The connection broke off.
    case broken
    /// Docker answered with an error.
    case refused
    /// Docker's response is not as documented.
    case malformed
    /// The device's totals are unknown.
    case unmeasurable
}

/// Why a container is not in the load matrix, although it has labels of Poise.
public enum LabelRefusal: String, Hashable, Sendable, CaseIterable {
    case app
    case service
    case incarnation
    /// It is labelled as an app and as a service.
    case contradiction
    /// Another running container of the same name has a higher incarnation or is newer.
    case duplicate
    /// The load matrix has no room for it.
    case surplus
}

/// Why a container's score lacks a value that Docker normally has.
public enum MissingValue: String, Hashable, Sendable, CaseIterable {
    /// A counter decreased: the container was restarted or restored.
    case reset
    /// It is more than the device has.
    case implausible
    /// Docker listed the container and did not return its counters.
    case unread
}
