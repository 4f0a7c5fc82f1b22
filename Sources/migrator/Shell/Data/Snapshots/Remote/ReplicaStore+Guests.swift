import Contracts
import MigratorCore
import MigratorStorage
import Runtime

/// A standby that nobody has asked for is a guest: it has a share of the disk's room and wear.
extension ReplicaStore {
    func noteGuests(in placement: Placement) {
        let names = placement.appsWithResting.filter { $0.defaultProtection != nil }.map(\.specification.name)
        guests.withLock { $0.apps = Set(names) }
    }

    func isGuest(_ app: String) -> Bool { guests.withLock { $0.apps.contains(app) } }

    /// Before each snapshot.
    ///
    /// - Parameter sizes: those of a first one.
    /// - Throws: `Problem` 409 if a guest must not get it.
    func admit(_ placed: PlacedApp, sizes: [StandbyOffer.Size]) throws {
        let app = placed.specification.name
        guard placed.defaultProtection != nil else { return }
        try checkWear(of: app)
        // What an interrupted snapshot has brought takes room already.
        guard !apps.contains(app) else { return }
        let byDisk = Dictionary(grouping: sizes) { size in
            (size.data.kind == .folder ? data.folders.root(of: size.data.name) : nil).map { data.folders.host + $0 }
        }
        for (place, sizes) in byDisk {
            let bytes = sizes.reduce(0) { $0 + min(max(0, $1.bytes), 1 << 50) }
            // Half stays for smaller data.
            let space = try place.flatMap { try? DiskRoom.space(at: $0) } ?? DiskRoom.space(at: data.dockerRoot)
            guard bytes > space.roomForGuests / 2 else { continue }
            throw Problem(409, "refused", "its disk has too little room for \(bytes / 1_000_000) MB")
        }
    }

    /// Before a guest's replica grows.
    func checkShare(of app: String, on space: DiskSpace) throws {
        guard isGuest(app), space.roomForGuests <= 0 else { return }
        throw Problem(409, "refused", "its disk has only \(space.free / 1_000_000) MB free")
    }

    func checkWear(of app: String) throws {
        let now = MonotonicClock.nowMilliseconds()
        guard guests.withLock({ $0.apps.contains(app) && !$0.wear.allows(app, at: now) }) else { return }
        throw Problem(
            409, "refused",
            "the app's changes would wear out its disk, which takes \(GuestWear.gigabytesPerDay) GB a day")
    }

    func noteWear(_ bytes: Int, of app: String) {
        guests.withLock {
            if $0.apps.contains(app) { $0.wear.add(bytes, of: app, at: MonotonicClock.nowMilliseconds()) }
        }
    }
}
