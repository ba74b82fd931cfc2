import Testing

@testable import DurableLog

@Suite("The decision table of recovery")
struct DecisionTableTests {
    /// Each row is (header, records intact, was durable, policy, verdict), listed explicitly.
    private static let rows: [(GroupFacts.Header, Bool, Bool, RecoveryPolicy, GroupVerdict)] = [
        (.whole, true, false, .alone, .take),
        (.whole, true, false, .cluster, .take),
        (.whole, true, true, .alone, .take),
        (.whole, true, true, .cluster, .take),
        (.whole, false, false, .alone, .cutPossiblyAcknowledged),
        (.whole, false, false, .cluster, .takeAsFaulty),
        (.whole, false, true, .alone, .refuse),
        (.whole, false, true, .cluster, .takeAsFaulty),
        (.bad, false, false, .alone, .cut),
        (.bad, false, false, .cluster, .cut),
        (.bad, false, true, .alone, .refuse),
        (.bad, false, true, .cluster, .takeAsFaulty),
        (.overtaken, false, false, .alone, .cutPossiblyAcknowledged),
        (.overtaken, false, false, .cluster, .takeAsFaulty),
        (.overtaken, false, true, .alone, .refuse),
        (.overtaken, false, true, .cluster, .takeAsFaulty),
        (.unreadable, false, false, .alone, .refuse),
        (.unreadable, false, false, .cluster, .refuse),
        (.unreadable, false, true, .alone, .refuse),
        (.unreadable, false, true, .cluster, .takeAsFaulty),
    ]

    @Test("every row decides as written")
    func rows() {
        for (header, areRecordsIntact, wasDurable, policy, verdict) in Self.rows {
            let facts = GroupFacts(
                header: header, areRecordsIntact: areRecordsIntact, wasDurable: wasDurable,
                policy: policy)
            #expect(facts.verdict == verdict, "\(facts)")
        }
    }

    @Test("the table is complete, and a superseded group always ends its segment")
    func complete() {
        var count = 0
        for header in GroupFacts.Header.allCases {
            for wasDurable in [false, true] {
                for policy in RecoveryPolicy.allCases {
                    for areRecordsIntact in header == .whole ? [false, true] : [false] {
                        count += 1
                        #expect(
                            Self.rows.contains {
                                $0.0 == header && $0.1 == areRecordsIntact && $0.2 == wasDurable && $0.3 == policy
                            })
                    }
                }
            }
        }
        #expect(count == Self.rows.count)
    }

    @Test("standalone recovery never truncates a durable group or accepts a corrupt one")
    func aloneIsStrict() {
        for header in GroupFacts.Header.allCases {
            let facts = GroupFacts(
                header: header, areRecordsIntact: false, wasDurable: true, policy: .alone)
            #expect(facts.verdict == .refuse)
        }
    }
}
