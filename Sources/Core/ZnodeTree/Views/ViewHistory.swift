package import CoreTypes
package import ZooKeeperWire

/// A handle to the tree as it was at one zxid.
// The lock of the tree guards `ending`.
package final class TreeView: @unchecked Sendable {
    package let zxid: Zxid
    let deadline: Tick
    /// The number of the view's generation in `ViewHistory`.
    let generation: UInt64
    /// The large writes that were applied but not cleaned up when the view opened.
    let hidden: HiddenOwners
    let quotaCount: QuotaCount?
    package fileprivate(set) var ending: ViewEnding?

    package var isOpen: Bool { ending == nil }

    fileprivate init(zxid: Zxid, deadline: Tick, generation: UInt64, hidden: HiddenOwners, quotaCount: QuotaCount?) {
        self.hidden = hidden
        self.quotaCount = quotaCount
        self.zxid = zxid
        self.deadline = deadline
        self.generation = generation
    }
}

/// The before-images that open views need. They are local to this replica and never affect a command's result.
///
/// Views that opened with no change between them share a *generation*. Before a row changes, the newest generation
/// saves it, unless it has done so already. A view finds a row in the first generation that has it, starting with its
/// own, and otherwise in the current tree. A write therefore costs the same for any number of views, and a view holds
/// no reader of the store.
package struct ViewHistory {
    final class Generation {
        let number: UInt64
        @safe @exclusivity(unchecked) var views: [TreeView] = []
        /// Nil until the first change.
        var images: Images?

        init(number: UInt64) { self.number = number }
    }

    /// Rows with their complete data. A tombstone is a row that did not exist.
    final class Images {
        var table = DeltaTable(capacity: 64)

        /// Includes the table's first blocks, so that the memory limit also bounds the number of generations.
        var byteCount: Int { table.byteCount + 64 * 1_024 }

        func index(of entry: DeltaEntry) -> DeltaIndex {
            unsafe table.find(parent: entry.parent, keyName: RawSpan(entry.keyName), nameHash: entry.nameHash)
        }
    }

    /// Oldest first. The oldest has an open view.
    private(set) var generations: [Generation] = []
    private var generationCount: UInt64 = 0
    /// The memory of all before-images.
    package private(set) var byteCount = 0
    /// The limit of the view that opened last.
    private var byteCountMax = 64 * 1_048_576

    /// Whether any view is open.
    package var isRecording: Bool { !generations.isEmpty }

    package var openCount: Int { generations.reduce(0) { $0 + $1.views.count } }

    mutating func open(at zxid: Zxid, until deadline: Tick, byteCountMax: Int, _ large: borrowing LargeWrites)
        -> TreeView
    {
        self.byteCountMax = byteCountMax
        if generations.isEmpty || generations.last?.images != nil {
            generationCount += 1
            generations.append(Generation(number: generationCount))
        }
        let newest = generations[generations.count - 1]
        let view = TreeView(
            zxid: zxid, deadline: deadline, generation: newest.number, hidden: large.cleanup.hidden,
            quotaCount: large.count)
        newest.views.append(view)
        return view
    }

    /// Opens a view without a deadline, unless before-images of this size could make it expire.
    mutating func open(at zxid: Zxid, ifFitting imageByteCount: Int, _ large: borrowing LargeWrites) -> TreeView? {
        guard imageByteCount <= byteCountMax / 2 else { return nil }
        return open(at: zxid, until: Tick(rawValue: .max), byteCountMax: byteCountMax, large)
    }

    /// Opens another view of the state that an open view of the newest generation sees.
    mutating func open(like other: TreeView, until deadline: Tick) -> TreeView {
        let newest = generations[generations.count - 1]
        invariant(other.isOpen && other.generation == newest.number, "a view is not the newest")
        let view = TreeView(
            zxid: other.zxid, deadline: deadline, generation: other.generation, hidden: other.hidden,
            quotaCount: other.quotaCount)
        newest.views.append(view)
        return view
    }

    /// Does nothing if the view has ended already.
    package mutating func close(_ view: TreeView, _ ending: ViewEnding = .closed) {
        guard view.isOpen, let place = generations.lastIndex(where: { $0.number == view.generation }) else { return }
        end(at: place, ending) { $0 === view }
    }

    package mutating func expire(at now: Tick, _ ending: ViewEnding = .lifetime) {
        var place = 0
        while place < generations.count {
            if !end(at: place, ending, where: { $0.deadline <= now }) { place += 1 }
        }
    }

    mutating func expireAll(_ ending: ViewEnding) { expire(at: Tick(rawValue: .max), ending) }

    /// Ends some views of a generation. Returns whether that removed the generation.
    @discardableResult
    private mutating func end(at place: Int, _ ending: ViewEnding, where hasEnded: (TreeView) -> Bool) -> Bool {
        let generation = generations[place]
        for view in generation.views where hasEnded(view) { view.ending = ending }
        generation.views.removeAll { !$0.isOpen }
        guard generation.views.isEmpty else { return false }
        guard place > 0 else {
            while generations.first?.views.isEmpty == true {
                byteCount -= generations.removeFirst().images?.byteCount ?? 0
            }
            return true
        }
        // Large images are copied only into larger ones. Otherwise every close of a series would copy them again.
        let copiedByteCountMax = max(generations[place - 1].images?.byteCount ?? 0, 2 * 1_048_576)
        guard generation.images?.byteCount ?? 0 <= copiedByteCountMax else { return false }
        generations.remove(at: place)
        guard let images = generation.images else { return true }
        byteCount -= images.byteCount
        // Older views still need the rows that first changed in this generation.
        withExtendedLifetime(images) {
            for number in 0..<images.table.entryLimit {
                copy(images.table[DeltaIndex(rawValue: number)], to: generations[place - 1])
            }
        }
        return true
    }

    func needsImage(of entry: DeltaEntry) -> Bool {
        // If the oldest view opened after the end of the owner's session, so did all others.
        if generations.first?.views.first?.hidden.contains(entry.node.owner) == true { return false }
        return generations.last?.images?.index(of: entry).isNone != false
    }

    /// Saves a row. If that exceeds the memory limit, the oldest views expire.
    mutating func save(_ entry: DeltaEntry) {
        guard let newest = generations.last else { return }
        copy(entry, to: newest)
        while byteCount > byteCountMax, isRecording { end(at: 0, .memory) { _ in true } }
    }

    private mutating func copy(_ entry: DeltaEntry, to generation: Generation) {
        let formerByteCount = generation.images?.byteCount ?? 0
        let images = generation.images ?? Images()
        guard images.index(of: entry).isNone else { return }
        let index = unsafe images.table.insert(
            entry.node, parent: entry.parent, keyName: RawSpan(entry.keyName), nameHash: entry.nameHash,
            longName: RawSpan(entry.longName), flags: entry.isRemoved ? .removed : [])
        if !entry.isRemoved {
            unsafe images.table.setACL(index, RawSpan(entry.acl))
            unsafe images.table.setData(index, RawSpan(entry.data), isInPlaceAllowed: false)
        }
        generation.images = images
        byteCount += images.byteCount - formerByteCount
    }

    /// Whether no row has changed since the view opened.
    func isCurrent(_ view: TreeView) -> Bool {
        generations.last?.number == view.generation && generations.last?.images == nil
    }

    /// The tables in which a view finds the rows that have changed since it opened, oldest first.
    func images(for view: TreeView) -> [Images] {
        generations.compactMap { $0.number >= view.generation ? $0.images : nil }
    }

    /// The row that a view sees, or nil if the row has not changed since the view opened.
    func image(for view: TreeView, parent: NodeID, keyName: RawSpan, nameHash: UInt64) -> DeltaEntry? {
        for generation in generations where generation.number >= view.generation {
            guard let images = generation.images else { continue }
            let index = images.table.find(parent: parent, keyName: keyName, nameHash: nameHash)
            if !index.isNone { return images.table[index] }
        }
        return nil
    }
}
