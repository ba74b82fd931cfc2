import AviaryCommon
import CoreTypes
import Testing
import ZooKeeperWire

@Suite("ResultBody")
struct ResultBodyTests {
    @Test("bytes round-trip, whether or not they fit inline", arguments: [0, 1, 68, 72, 73, 5_000])
    func roundTrip(count: Int) {
        let bytes = (0..<count).map { UInt8(truncatingIfNeeded: $0 &* 7 &+ 1) }
        let body = ResultBody(copying: bytes.span.bytes)
        let copy = [UInt8](copying: body.bytes)
        #expect(copy == bytes)
    }
}
