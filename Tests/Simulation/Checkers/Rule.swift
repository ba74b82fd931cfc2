/// A property that a checker verifies. The raw value describes the rule in a failure report.
package enum Rule: String, Sendable, CaseIterable {
    // MARK: Linearizability

    case linearizable = "writes and synced reads are linearizable"

    // MARK: ZxidOrder

    case zxidOnce = "a zxid belongs to one command"
    case executedOnce = "an operation is executed once"
    case realTime = "an operation that ends before another begins has the lower zxid"
    case replay = "results match a replay in zxid order"

    // MARK: SessionOrder

    case answersInOrder = "a session receives replies in request order"
    case executedInOrder = "a session's writes are executed in request order"
    case neverBack = "a session never sees an older state than it has already seen"
    case ownWrites = "a session sees its own writes"
    case withinHeader = "a reply contains nothing newer than the zxid in its header"

    // MARK: WatchOrder

    case eventFirst = "an event comes before the reply that shows its change"
    case eventInOrder = "an event comes after the replies to operations executed before its change"
    case eventWanted = "an event matches a watch and consumes it"
    case eventTrue = "an event reports the first change after its watch was set"
    case eventArrives = "no event is lost while its session is alive"

    // MARK: Ephemerals

    case ownerLives = "no ephemeral outlives its session"
    case ephemeralStays = "an ephemeral exists until it is deleted or its session ends"
    case ownerTrue = "an ephemeral belongs to the session that created it"

    // MARK: SlotAgreement

    case slotOrder = "each run of a replica applies slots consecutively"
    case oneValue = "a slot's value never changes"
    case oneState = "all replicas have the same state after the same slot"
    case acknowledgedStays = "the final state contains every acknowledged write"
}

/// A violated rule and the evidence for it.
package struct Violation: Error, Equatable, Sendable, CustomStringConvertible {
    package var rule: Rule
    /// A description of the evidence, for debugging.
    package var text: String

    package init(_ rule: Rule, _ text: String) {
        self.rule = rule
        self.text = text
    }

    package var description: String { "violated rule: \(rule.rawValue). \(text)" }
}
