import CoreTypes
import Testing
import ZooKeeperWire

@testable import Aviary

@Suite("The driver's mailbox")
struct MailboxTests {
    private let mailbox = Mailbox()
    private let session = LocalSession(
        id: SessionID(rawValue: 1), attachment: AttachmentID(rawValue: 4), renewalMilliseconds: nil)

    /// Appends a write with the given body, and resumes its waiter.
    private func append(_ bytes: [UInt8]) async -> Mailbox.Outcome {
        var outcome = Mailbox.Outcome.refused
        let _: WriteOutcome = await withUnsafeContinuation { completion in
            outcome = mailbox.append(kind: 5, session: session, completion: .writer(completion)) { body in
                for byte in bytes { body.append(littleEndian: byte) }
            }
            completion.resume(returning: .sessionOver)
        }
        return outcome
    }

    @Test("a job, such as a sync, keeps its place among the writes")
    func jobOrder() async {
        var taken = Inbox()
        for _ in 0..<2 {
            _ = mailbox.append { _, _ in }
            _ = await append([1])
        }
        mailbox.takeAll(into: &taken)
        let places = taken.jobs.map(\.writeCount)
        #expect(places == [0, 1])
    }

    @Test("a write needs a wakeup unless the driver is polling; each write is drained once and intact")
    func polling() async {
        var taken = Inbox()
        let before = await append([1, 2])
        mailbox.takeAll(into: &taken)
        let first = (taken.writes.map(\.bytes), [UInt8](copying: taken.bytes.bytes))
        taken.removeAll()
        let during = await append([3])
        mailbox.endPolling()
        let isLeft = !mailbox.isEmpty
        let after = await append([4])
        mailbox.takeAll(into: &taken)
        let second = (taken.writes.map(\.bytes), [UInt8](copying: taken.bytes.bytes))
        taken.removeAll()
        mailbox.endPolling()
        let isLeftAtEnd = !mailbox.isEmpty
        #expect(before == .needsWaking)
        #expect(during == .willBeSeen)
        #expect(after == .needsWaking)
        #expect(first.0 == [0..<2])
        #expect(first.1 == [1, 2])
        #expect(second.0 == [0..<1, 1..<2])
        #expect(second.1 == [3, 4])
        #expect(isLeft)
        #expect(!isLeftAtEnd)
    }

    @Test("a closed mailbox accepts nothing, and closes only once")
    func closed() async {
        let isFirst = mailbox.close { _ in }
        let isFirstAgain = mailbox.close { _ in }
        let write = await append([1])
        let isJobTaken = mailbox.append(job: { _, _ in })
        #expect(isFirst)
        #expect(!isFirstAgain)
        #expect(write == .refused)
        #expect(!isJobTaken)
        #expect(mailbox.stop != nil)
    }
}
