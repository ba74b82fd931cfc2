internal import CoreTypes
internal import DurableLog
internal import ZnodeTree

/// Loads the store pages that the replay at startup will read. A round covers many small slots, because the disk reads the pages
/// of a round in parallel.
struct ReplayLookahead {
    private let log: DurableLog
    private let lastSlot: Slot
    private let later = ByteBuilder()
    private var lookahead = Lookahead()
    private var loadedSlot = Slot.none

    init(_ log: DurableLog, lastSlot: Slot) {
        self.log = log
        self.lastSlot = lastSlot
        // The replay limits the deltas itself.
        lookahead.deltaByteCountMax = .max
    }

    /// Called before each slot is applied. Waits for the disk.
    mutating func load(proposal: RawSpan, _ tree: inout ZnodeTree) {
        guard tree.appliedSlot >= loadedSlot else { return }
        loadedSlot = tree.appliedSlot.next
        lookahead.add(proposal: proposal, &tree)
        if !lookahead.isLarge { addLaterSlots(&tree) }
        lookahead.load(&tree)
    }

    private mutating func addLaterSlots(_ tree: inout ZnodeTree) {
        let later = later
        while loadedSlot < lastSlot {
            later.removeAll()
            // The replay reports a slot that cannot be read.
            guard (try? log.read(loadedSlot.next, into: later)) != nil else { return }
            lookahead.add(proposal: later.bytes, &tree)
            // A slot that may not have fit begins the next round.
            if lookahead.isFull { return }
            loadedSlot = loadedSlot.next
        }
    }
}
