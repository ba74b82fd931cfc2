package import CoreTypes
package import ZnodeTree

/// A source of the proposals for the slots after a checkpoint.
package protocol ProposalSource: AnyObject {
    /// Prepares to read a slot.
    func moveOn(to slot: Slot) throws(EngineError)

    /// The last slot that may have a proposal.
    var lastSlot: Slot { get }

    /// Whether reading has skipped a corrupt slot that was chosen, or may have been chosen. The writes in such a slot
    /// are lost.
    var hasLost: Bool { get }

    /// Appends a slot's proposal, which is empty for a no-op. Slots must be read in order.
    ///
    /// - Returns: the proposal's ballot, or nil if the value is missing here but peers have it.
    /// - Throws: `.damaged` if the value is missing and no peer has it.
    func read(_ slot: Slot, into proposal: ByteBuilder) throws(EngineError) -> Ballot?
}

extension ProposalSource {
    package func moveOn(to slot: Slot) throws(EngineError) {}
}

/// Reads the slots after a checkpoint in order, and applies them to a tree. A start and all tools use it.
package final class LogReplay {
    /// Nil if there is no log.
    package let source: (any ProposalSource)?
    /// The value of the last slot that was read.
    package let proposal = ByteBuilder(capacity: 64 * 1_024)
    /// The ballot of `proposal`.
    package private(set) var ballot = Ballot.none
    /// The results of the last applied slot.
    package let output = ApplyOutput()
    package private(set) var nextSlot: Slot
    private let checkpoint: Slot
    private let commandVersionMax: UInt16

    package init(
        _ source: (any ProposalSource)?, after checkpoint: Slot,
        commandVersionMax: UInt16 = CommandVersion.newest
    ) {
        self.source = source
        self.checkpoint = checkpoint
        self.commandVersionMax = commandVersionMax
        nextSlot = checkpoint.next
    }

    /// The last slot that can be applied.
    package var lastSlot: Slot { source?.lastSlot ?? checkpoint }

    /// Reads each slot into `proposal`, and calls `step`, which applies it and returns whether to continue.
    ///
    /// - Parameter activity: the name under which the progress is reported.
    /// - Returns: false at the end of the log, or at a slot that is missing here but that peers have.
    /// - Throws: `.damaged` if a slot is missing and no peer has it.
    @discardableResult
    package func run(
        through last: Slot = Slot(rawValue: .max), activity: String? = nil, _ step: () throws(EngineError) -> Bool
    ) throws(EngineError) -> Bool {
        while nextSlot <= last {
            try source?.moveOn(to: nextSlot)
            guard let source, nextSlot <= lastSlot else { return false }
            proposal.removeAll()
            guard let ballot = try source.read(nextSlot, into: proposal) else { return false }
            self.ballot = ballot
            if let activity {
                let first = checkpoint.rawValue
                WorkProgress.report(activity, nextSlot.rawValue - first, of: lastSlot.rawValue - first, "slots")
            }
            nextSlot = nextSlot.next
            guard try step() else { break }
        }
        return true
    }

    /// Applies `proposal` as the tree's next slot.
    package func apply(to tree: inout ZnodeTree) throws(EngineError) {
        let proposal = proposal
        let slot = tree.appliedSlot.next
        if let version = try? ProposalHeader(proposal.bytes).version, version > commandVersionMax {
            throw EngineError(
                .newerVersion,
                "slot \(slot.rawValue) holds commands of version \(version), but this binary supports them only up to version "
                    + "\(commandVersionMax); use the release that wrote it")
        }
        // The tree normally rejects a command that follows a gap in its session's numbers, because the missing commands come later
        // in the log. After a corrupt slot was skipped, they may be lost for good.
        tree.allowsSequenceGaps = source?.hasLost ?? false
        output.removeAll()
        do throws(StorageFault) {
            try tree.apply(slot: slot, proposal: proposal.bytes, into: output)
        } catch {
            throw EngineError(.damagedStore, "reading the store failed during log replay: \(error)")
        }
    }
}
