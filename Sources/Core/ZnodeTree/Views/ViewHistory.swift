package import CoreTypes
package import ZooKeeperWire

/// A handle to the tree as it was at one zxid.
// The variables change only while one thread has the tree to itself.
package final class TreeView: @unchecked Sendable {
    package let zxid: Zxid
    let deadline: Tick
    /// The limit for the before-images of all views; nil to keep the present one.
    fileprivate let byteCountMax: Int?
    /// The number of the view's generation in `ViewHistory`.
    @safe @exclusivity(unchecked) fileprivate var generation: UInt64
    /// The large writes that were applied but not cleaned up when the view opened.
    let hidden: HiddenOwners
    let quotaCount: QuotaCount?
    /// The `PathRemovals.clock` of the view's state.
    let removalTime: UInt64
    @safe @exclusivity(unchecked) package fileprivate(set) var ending: ViewEnding?

    /// The generation of a view of the present tree, until it is registered.
    fileprivate static let unregistered = UInt64.max

    package var isOpen: Bool { ending == nil }

    init(of tree: borrowing ZnodeTree, until deadline: Tick, byteCountMax: Int?) {
        zxid = tree.lastZxid
        self.deadline = deadline
        self.byteCountMax = byteCountMax
        generation = Self.unregistered
        hidden = tree.large.cleanup.hidden
        quotaCount = tree.large.count
        removalTime = tree.removals.clock
    }

    /// Another view of the state that an open view of the newest generation sees.
    init(like other: TreeView, until deadline: Tick) {
        invariant(other.isOpen, "the view of a paused command has ended")
        zxid = other.zxid
        self.deadline = deadline
        byteCountMax = nil
        generation = other.generation
        hidden = other.hidden
        quotaCount = other.quotaCount
        removalTime = other.removalTime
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
        @safe @exclusivity(unchecked) var images: Images?

        init(number: UInt64) { self.number = number }
    }

    /// Rows with their complete data. A tombstone is a row that did not exist.
    final class Images {
        @safe @exclusivity(unchecked) var table = DeltaTable(capacity: 64)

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

    /// Keeps before-images for a view from now on. The tree must not have changed since the view was made.
    package mutating func register(_ view: TreeView) {
        byteCountMax = view.byteCountMax ?? byteCountMax
        if view.generation == TreeView.unregistered {
            if generations.isEmpty || generations.last?.images != nil {
                generationCount += 1
                generations.append(Generation(number: generationCount))
            }
            view.generation = generations[generations.count - 1].number
        }
        invariant(view.generation == generations.last?.number, "a view is not the newest")
        generations.last?.views.append(view)
    }

    /// Whether before-images of this size cannot make a view expire.
    func hasRoom(for imageByteCount: Int) -> Bool { imageByteCount <= byteCountMax / 2 }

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
        view.generation == TreeView.unregistered
            || generations.last?.number == view.generation && generations.last?.images == nil
    }

    /// The tables in which a view finds the rows that have changed since it opened, oldest first.
    func images(for view: TreeView) -> [Images] {
        guard view.generation != TreeView.unregistered else { return [] }
        return generations.compactMap { $0.number >= view.generation ? $0.images : nil }
    }

    /// The row that a view sees, or nil if the row has not changed since the view opened.
    func image(for view: TreeView, parent: NodeID, keyName: RawSpan, nameHash: UInt64) -> DeltaEntry? {
        guard view.generation != TreeView.unregistered else { return nil }
        for generation in generations where generation.number >= view.generation {
            guard let images = generation.images else { continue }
            let index = images.table.find(parent: parent, keyName: keyName, nameHash: nameHash)
            if !index.isNone { return images.table[index] }
        }
        return nil
    }
}
