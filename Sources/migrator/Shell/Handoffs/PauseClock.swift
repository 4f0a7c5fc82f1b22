import Contracts
import Glibc
import MigratorCore
import Synchronization

/// Notes where the pause of each move goes on this device. It is lost when migrator restarts.
final class PauseClock: Sendable {
    private let marks = Mutex<[AppIncarnation: [PauseMark]]>([:])

    /// The clock of the container runtime.
    private static var now: Int64 {
        var time = timespec()
        clock_gettime(CLOCK_MONOTONIC, &time)
        return Int64(time.tv_sec) * 1_000_000 + Int64(time.tv_nsec) / 1_000
    }

    /// Does nothing if it has begun.
    func begin(_ id: AppIncarnation) { marks.withLock { $0[id] = $0[id] ?? [PauseMark("", at: Self.now)] } }

    /// Notes the end of a step, if the pause has begun.
    func mark(_ step: String, of id: AppIncarnation) { add([PauseMark(step, at: Self.now)], to: id) }
    func add(_ more: [PauseMark], to id: AppIncarnation) { marks.withLock { $0[id]? += more } }

    func milliseconds(of id: AppIncarnation) -> Int64? {
        marks.withLock { $0[id]?.first }.map { (Self.now - $0.time) / 1_000 }
    }
    func steps(of id: AppIncarnation) -> [PauseStep] { PauseStep.between(marks.withLock { $0[id] ?? [] }) }

    func prune(keeping kept: Set<AppIncarnation>) {
        marks.withLock { marks in marks = marks.filter { kept.contains($0.key) } }
    }
}
