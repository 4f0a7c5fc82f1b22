import Contracts
import Identity
import Testing
import Transport

@testable import migrator

@Suite struct OperatorGateTests {
    private static let operatorKey = SigningKey(seed: [UInt8](repeating: 1, count: 32))!
    private static let here = SigningKey(seed: [UInt8](repeating: 2, count: 32))!.nodeID

    private let gate = OperatorGate(
        client: HTTPClient(), operatorKeys: { [operatorKey.publicKey] },
        placement: { Placement(height: 1, here: here, network: .standard, nodes: [], apps: []) })

    private func request() -> OperatorRequest {
        OperatorRequest(node: Self.here, ticket: gate.newTicket(), action: "exec", app: "db", arguments: ["ls", "-l"])
    }

    /// The problem's code; nil if the request is let through.
    private func refusal(_ headers: [(name: String, value: String)]) async -> String? {
        do {
            _ = try await gate.check(action: "exec") { name in headers.first { $0.name == name }?.value }
            return nil
        } catch { return (error as? Problem)?.code }
    }

    @Test func aRequestIsCarriedOutOnce() async throws {
        let headers = try request().headers(signedWith: Self.operatorKey)
        #expect(await refusal(headers) == nil)
        #expect(await refusal(headers) == "used-request")
    }

    @Test func onlyTheOperatorSignsIt() async throws {
        let key = SigningKey(seed: [UInt8](repeating: 9, count: 32))!
        #expect(await refusal(try request().headers(signedWith: key)) == "not-the-operator")
        #expect(await refusal([]) == "not-the-operator")
    }

    @Test func itIsBoundToItsDeviceActionAppAndCommand() async throws {
        let others: [(inout OperatorRequest) -> Void] = [
            { $0.node = .zero }, { $0.action = "cp" }, { $0.ticket = "1" },
        ]
        for change in others {
            var other = request()
            change(&other)
            #expect(await refusal(try other.headers(signedWith: Self.operatorKey)) == "used-request")
        }
        let changes: [(inout OperatorRequest) -> Void] = [{ $0.app = "web" }, { $0.arguments = ["ls -l"] }]
        for change in changes {
            var changed = request()
            let signature = try changed.headers(signedWith: Self.operatorKey)[1]
            change(&changed)
            #expect(
                await refusal([try changed.headers(signedWith: Self.operatorKey)[0], signature]) == "not-the-operator")
        }
    }
}
