import Contracts
import Testing

@testable import PlannerCore

@Suite struct AppReasonTests {
    @Test func theStateHoldsNoSentenceOfAMove() throws {
        var chain = try TestChain.web { _ in }
        try chain.perform(.move(app: "web", to: chain.id(1)))
        try chain.arrive()
        #expect(try chain.web.reason == "moved from \(chain.state.name(of: chain.id(0))) by hand")
        #expect(try !String(decoding: chain.web.encoded, as: UTF8.self).contains("moved from"))
        try chain.expectSnapshotRestoresState()
    }

    @Test func aQuotationDecidesNothing() throws {
        var chain = try TestChain.web { _ in }
        chain.state.apps["web"]?.why = .quote(AppReason(.updating).text)
        #expect(chain.state.why(try chain.web).code == .quote)
    }

    @Test func releasedSentencesGetTheirCodes() {
        let failure = AppReason(.updateFailed) + .quote("the disk is 100 % full")
        for reason in [AppReason(.updating), AppReason(.notRunYet), AppReason(.returned, "attic"), failure, .none] {
            #expect(AppReason(released: reason.text) == reason)
        }
        #expect(failure.rest == "the disk is 100 % full")
    }
}
