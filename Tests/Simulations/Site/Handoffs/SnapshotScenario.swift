/// What happens to two apps that write to one volume, while ``HandoffSearch`` tries every fault.
public enum SnapshotScenario: String, Sendable, CaseIterable {
    /// The standbys of both are updated, and a backup is made, all at once.
    case standbysAndBackup = "standbys-and-backup"
    /// The device loses its lease during the capture of a backup.
    case lostLease = "lost-lease"
    /// Both are updated at once, and each keeps the data as it was before.
    case updates
    /// One goes back to earlier data. The other one is stopped for that, and its restart policy would not start it.
    case rollback
    /// They move, and their standbys on a third device are updated meanwhile.
    case move

    /// A rule that is broken on purpose, to prove that the checks notice it.
    public enum Bug: Sendable {
        /// Only the first writer is paused.
        case sharerNotPaused
        /// A snapshot resumes all that it has paused.
        case leaseIgnored
        /// Migrator forgets whom it has stopped when it dies.
        case stopsNotStored
    }
}
