import CoreTypes
import Testing

@testable import Gateway

@Suite("A client that the server holds back")
struct HeldClientTests {
    private func replyCount(isProgressing: Bool) -> Int {
        var (keepAlive, sentCount) = (KeepAlive(), UInt64(0))
        for tenth in 0..<600 {
            let isDue = keepAlive.isDue(
                isWaiting: true, sentCount: sentCount, serverProgress: isProgressing ? tenth / 30 : 0, timeout: 10_000,
                now: Tick(rawValue: UInt64(100 * tenth)))
            if isDue { sentCount += 1 }
        }
        return Int(sentCount)
    }

    @Test("gets ping replies for as long as the writes ahead of it proceed")
    func pingReplies() {
        #expect(replyCount(isProgressing: true) == 28)
        #expect(replyCount(isProgressing: false) == 4)
    }

    @Test("is read ahead only while its requests proceed slowly")
    func readAhead() {
        var readAhead = ReadAhead()
        func note(second: Int64, requestCount: UInt64, isHeld: Bool = true) -> [Bool] {
            let isContact = readAhead.note(isHeld: isHeld, requestCount: requestCount, at: second * 1_000_000_000)
            return [readAhead.isOn, isContact]
        }
        #expect(note(second: 1, requestCount: 500) == [false, false])
        #expect(note(second: 2, requestCount: 510) == [true, false])
        #expect(note(second: 3, requestCount: 900) == [false, true])
        #expect(note(second: 4, requestCount: 900) == [true, false])
        #expect(note(second: 5, requestCount: 900, isHeld: false) == [false, false])
    }
}
