import Machine
import MigratorCore
import Runtime
import Synchronization

/// Apps that something else than the machine pauses or stops for a moment, such as a backup.
///
/// The machine leaves them alone. When they are no longer reserved, it lets them go on as far as its rules allow, also after a crash.
final class Reservations: Sendable {
    private let byHolder = Mutex<[String: Set<String>]>([:])
    private let loop: MachineLoop<MigratorMachine>

    init(_ loop: MachineLoop<MigratorMachine>) { self.loop = loop }

    func set(_ apps: Set<String>, for holder: String) {
        byHolder.withLock { byHolder in
            byHolder[holder] = apps.isEmpty ? nil : apps
            loop.send(MigratorEvent(.reserved(apps: Set(byHolder.values.joined()))))
        }
    }
}

extension MigratorEvent {
    /// One that happens now.
    init(_ kind: Kind) { self.init(now: MonotonicClock.nowMilliseconds(), wallTime: WallClock.nowMilliseconds(), kind) }
}
