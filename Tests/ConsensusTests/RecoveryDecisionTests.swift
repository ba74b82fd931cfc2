import CoreTypes
import Testing

@testable import Consensus

/// Tests a new leader's decision for one slot, over all combinations of three acceptors' answers.
@Suite struct RecoveryDecisionTests {
    /// The possible answers of one acceptor.
    private enum Answer: CaseIterable {
        case silent, no, unknown, oldWhole, oldFaulty, newWhole, newFaulty, unknownWithOld
        /// The acceptor has an old value, and may have accepted a newer one that is lost.
        case newLostWithOld
        case knowsChosen

        /// The reported rounds in descending order (1 is old, 2 is new), and whether the acceptor has each value's
        /// bytes.
        var reports: [(round: UInt64, hasBytes: Bool)] {
            switch self {
            case .oldWhole, .unknownWithOld: [(1, true)]
            case .oldFaulty: [(1, false)]
            case .newWhole: [(2, true)]
            case .newFaulty: [(2, false)]
            case .newLostWithOld: [(2, false), (1, true)]
            case .silent, .no, .unknown, .knowsChosen: []
            }
        }

        var isInformative: Bool { !reports.isEmpty && self != .unknownWithOld || self == .no }

        /// - Parameter isForgetful: whether an acceptor that lost the bytes has also lost their checksum.
        func reply(_ number: UInt8, isForgetful: Bool) -> PromiseReply? {
            guard self != .silent else { return nil }
            var promise = Promise(ballot: .of(9, 1), chosenThrough: .none, entries: [], unknown: [])
            promise.entries = reports.map { round, hasBytes in
                let lost = ValueDescriptor(byteCount: 0, checksum: 0, commandCount: 0)
                let value = isForgetful && !hasBytes ? lost : ValueDescriptor.number(round)
                return PromiseEntry(slot: 5, ballot: .of(round, 2), value: value, isWhole: hasBytes)
            }
            if self == .unknown || self == .unknownWithOld { promise.unknown = [SlotRange(first: 4, last: 6)] }
            if self == .knowsChosen { promise.chosenThrough = 5 }
            return PromiseReply(identity: identity(number), promise: promise)
        }
    }

    /// An independent statement of the rule, which considers every history that is consistent with the answers.
    private func expected(_ answers: [Answer]) -> String {
        guard answers.filter(\.isInformative).count >= 2 else { return "wait" }
        let rounds = Set(answers.flatMap { $0.reports.map(\.round) }).sorted(by: >)
        for round in rounds {
            if answers.contains(where: { $0.reports.contains { $0 == (round, true) } }) { return "propose \(round)" }
            // An acceptor may have voted in this round if it reports this round or a later one, or if its answer is not
            // informative.
            let possible = answers.filter { ($0.reports.first?.round ?? 0) >= round || !$0.isInformative }.count
            if possible >= 2 { return "wait" }
        }
        return "free"
    }

    @Test("all 1000 combinations of three acceptors' answers follow the rule", arguments: [false, true])
    func allAnswers(isForgetful: Bool) throws {
        let membership = try #require(Membership.voters(3))
        var counts: [String: Int] = [:]
        for first in Answer.allCases {
            for second in Answer.allCases {
                for third in Answer.allCases {
                    let answers = [first, second, third]
                    let replies = answers.enumerated().compactMap { $1.reply(UInt8($0 + 1), isForgetful: isForgetful) }
                    let decision = RecoveryDecision.make(slot: 5, replies: replies, membership: membership)
                    let text =
                        switch decision {
                        case .free: "free"
                        case .wait: "wait"
                        case .propose(let value, _): "propose \(value.checksum)"
                        }
                    #expect(text == expected(answers), "\(answers)")
                    counts[text, default: 0] += 1
                }
            }
        }
        #expect(counts.values.reduce(0, +) == 1_000)
        #expect(counts.keys.sorted() == ["free", "propose 1", "propose 2", "wait"])
    }

    @Test("of two voters, one informative answer decides; of four, two do")
    func evenVoters() throws {
        func decide(_ answers: Answer...) throws -> RecoveryDecision {
            let replies = answers.enumerated().compactMap { $1.reply(UInt8($0 + 1), isForgetful: true) }
            return .make(slot: 5, replies: replies, membership: try #require(Membership.voters(answers.count)))
        }
        #expect(try decide(.oldWhole, .unknown) == .propose(.number(1), holder: identity(1)))
        #expect(try decide(.no, .unknown) == .free)
        #expect(try decide(.unknownWithOld, .unknown) == .wait)
        #expect(try decide(.newFaulty, .unknownWithOld) == .wait)
        #expect(try decide(.no, .newWhole, .unknown, .silent) == .propose(.number(2), holder: identity(2)))
        #expect(try decide(.no, .unknown, .unknown, .silent) == .wait)
    }

    @Test("an unresponsive holder counts as having lost the bytes")
    func silentHolder() throws {
        let membership = try #require(Membership.voters(3))
        for (first, lost) in [(Answer.newWhole, Answer.newFaulty), (.oldWhole, .oldFaulty)] {
            for second in Answer.allCases {
                for third in Answer.allCases {
                    func decide(_ first: Answer, silent: [ReplicaIdentity]) -> RecoveryDecision {
                        let answers = [first, second, third].enumerated()
                        let replies = answers.compactMap { $1.reply(UInt8($0 + 1), isForgetful: false) }
                        return RecoveryDecision.make(slot: 5, replies: replies, membership: membership, silent: silent)
                    }
                    #expect(decide(first, silent: [identity(1)]) == decide(lost, silent: []), "\(second), \(third)")
                }
            }
        }
    }

    @Test("an answer from another incarnation or from an observer is not counted")
    func strangers() throws {
        let membership = try #require(Membership.voters(3))
        let none = Promise(ballot: .of(9, 1), chosenThrough: .none, entries: [], unknown: [])
        let replies = [
            PromiseReply(identity: identity(1), promise: none),
            PromiseReply(identity: identity(2, life: 2), promise: none),
        ]
        #expect(RecoveryDecision.make(slot: 1, replies: replies, membership: membership) == .wait)
    }
}
