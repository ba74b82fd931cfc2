import CoreTypes
import Testing

@testable import Gateway

@Suite("Fair shares of connections")
struct FairShareTests {
    @Test("bytes and znodes cost as much as requests")
    func cost() {
        let costs = [(32, 0, 0), (0, 32 << 10, 0), (0, 0, 256)].map(FairShare.cost)
        #expect(costs == [32, 32, 32])
    }

    @Test("shares shrink for 200 ms after a single request of another client")
    func contention() {
        let (light, heavy) = (AttachmentID(rawValue: 1), AttachmentID(rawValue: 2))
        var share = FairShare(cost: GatewaySettings().shareCost, contendedCost: GatewaySettings().contendedShareCost)
        func shares(_ client: AttachmentID, at now: Int64) -> [Int] {
            [share.cost(for: client, at: now), share.queuedByteCount(for: client, at: now)]
        }
        share.noteSingleRequest(from: light, at: 0)
        #expect(shares(heavy, at: 199_000_000) == [32, 1 << 20])
        #expect(shares(light, at: 0) == [2_048, 4 << 20])
        #expect(shares(heavy, at: 200_000_000) == [2_048, 4 << 20])
    }
}
