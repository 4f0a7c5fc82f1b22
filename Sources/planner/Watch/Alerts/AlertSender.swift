import Contracts
import Logging
import PlannerAPI
import PlannerCore
import Runtime
import Synchronization
import Transport

/// Tells the operator what is wrong, when it is this device's turn.
///
/// Nothing waits in a queue: as long as no device has told a problem, it is told with the next try.
final class AlertSender: Sendable {
    private static let interval = Duration.seconds(5)
    /// After a receiver didn't answer. By then another device has tried it.
    private static let pause = Duration.seconds(60)

    private let service: any LocalSite
    private let migrator: MigratorClient
    private let client = HTTPClient()
    /// Why receivers did not take the last message, by their encrypted addresses.
    private let failures = Mutex<[String: String]>([:])
    private let log = Logger(label: "alerts")

    init(_ service: any LocalSite, runDirectory: String) {
        self.service = service
        migrator = MigratorClient(client, runDirectory: runDirectory)
    }

    /// Why the last message could not be sent.
    var check: HealthCheck? {
        let failed = failures.withLock { $0.values.sorted() }.joined(separator: "; ")
        let advice = "Check the address and the receiver, then run: sudo poise alerts test"
        return failed.isEmpty ? nil : HealthCheck(.warn, "alerts don't reach \(failed). \(advice)")
    }

    /// Sends messages until the task is cancelled.
    func run() async throws {
        var duty: AlertDuty?
        while true {
            try await waitForNextCheck(in: Self.interval)
            guard let here = service.here, !service.isHeld,
                let (known, status) = try? await service.read({ ($0.state, $0.agreementStatus) })
            else { continue }
            failures.withLock { all in all = all.filter { known?.alertAddresses.contains($0.key) == true } }
            guard let state = known, !state.alertAddresses.isEmpty, state.nodes[here] != nil else { continue }
            if duty == nil { duty = AlertDuty(here: here) }
            let stop = service.stop(status)
            let aboutStop = duty?.stopMessage(
                stop, heard: (status?.heard ?? [here]).filter { state.nodes[$0]?.isWitness != true })
            // A site that has stopped can't record other messages, so they would be sent again and again.
            let other = stop == nil ? duty?.message(state, at: MonotonicClock.nowMilliseconds()) : nil
            guard let message = aboutStop ?? other else { continue }
            let text = AlertText(message, site: service.siteName, from: service.deviceName)
            let results = await send(text, to: state.alertAddresses)
            guard results.contains(where: { $0.problem == nil }) else {
                try await Task.sleep(for: Self.pause)
                continue
            }
            log.notice("the operator was told: \(text.title)")
            guard aboutStop == nil else {
                duty?.hasToldStop = stop != nil
                continue
            }
            do { try await service.submit(message.notices) } catch {
                log.warning(
                    "no block records that the operator was told, so another device may tell it again: \(error)")
            }
        }
    }

    /// Sends a test from this device.
    func test() async throws -> [AlertDelivery] {
        guard let state = try? await service.read({ $0.state }), !state.alertAddresses.isEmpty else {
            throw Problem(409, "no-address", "alerts have no address yet: sudo poise alerts add URL")
        }
        return await send(
            AlertText(testFrom: service.deviceName, site: service.siteName), to: state.alertAddresses)
    }

    private func send(_ text: AlertText, to encrypted: [String]) async -> [AlertDelivery] {
        var results: [AlertDelivery] = []
        for value in encrypted {
            var name = "one of the addresses"
            do {
                let address = try AlertAddress(try await migrator.decrypt(value, AlertAddress.context))
                name = address.name
                try await address.send(text, with: client)
                results.append(AlertDelivery(address: name))
                failures.withLock { $0[value] = nil }
            } catch {
                results.append(AlertDelivery(address: name, problem: "\(error)"))
                failures.withLock { $0[value] = "\(name): \(error)" }
                log.warning("\(name) did not take an alert: \(error)")
            }
        }
        return results
    }
}
