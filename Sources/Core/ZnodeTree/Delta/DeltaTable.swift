internal import CIntrinsics
import CoreTypes

/// The changes since the last checkpoint: a hash table from (parent, name) to an entry, the entries, and their bytes.
///
/// The table uses open addressing with linear probing over 8-byte slots, each a hash tag and an entry index. Entries
/// are stored in blocks that never move. The entries of one parent are linked so that its children can be enumerated.
/// The table is deterministic, because nothing depends on memory addresses.
@safe
struct DeltaTable: ~Copyable {
    /// The hash table's buckets. A bucket's high half holds the upper bits of the hash, and its low half the entry
    /// index + 1. An unused bucket is 0.
    private var slots: UnsafeMutablePointer<UInt64>
    private var mask: UInt64
    private var blocks: [UnsafeMutablePointer<DeltaEntry>]
    private var parents = ParentTable()
    private var firstFree = DeltaIndex.none
    /// For each parent that was listed in key order and has many children in this table, a cached sorted list of those
    /// children.
    private var orders = ByParent<ChildOrder>()

    /// One more than the highest entry index ever allocated. Freed entries also have indexes below it.
    private(set) var entryLimit: UInt32 = 0

    /// Entries in use: znodes and deletions.
    private(set) var count = 0

    var arena = ByteArena()
    var systemRows = SystemRowTable()
    /// The part of `byteCount` that the steps of large writes have added.
    var deferredByteCount = 0

    private static let blockShift: UInt32 = 8
    private static let blockCapacity = 1 << Int(blockShift)

    /// The approximate memory use, which counts against the size limit of a delta.
    var byteCount: Int {
        arena.byteCount + Int(entryLimit) * MemoryLayout<DeltaEntry>.stride + (Int(mask) + 1) * 8
            + parents.count * ParentTable.byteCountPerParent + systemRows.byteCount
    }

    private static let capacityMin = 1_024

    /// The capacity that a table needs for as many entries as this one has; a power of two.
    var tableCapacity: Int {
        var capacity = DeltaTable.capacityMin
        while capacity < count { capacity *= 2 }
        return capacity
    }

    /// - Parameter capacity: the number of entries that fit before the table grows. Must be a power of two.
    init(capacity: Int = DeltaTable.capacityMin) {
        let slotCount = max(capacity, 64) * 2
        mask = UInt64(slotCount - 1)
        unsafe slots = DeltaTable.makeSlots(slotCount)
        unsafe blocks = []
    }

    deinit {
        unsafe slots.deallocate()
        unsafe blocks.forEach { block in unsafe block.deallocate() }
    }

    private static func makeSlots(_ count: Int) -> UnsafeMutablePointer<UInt64> {
        let slots = UnsafeMutablePointer<UInt64>.allocate(capacity: count)
        unsafe slots.initialize(repeating: 0, count: count)
        return unsafe slots
    }

    // MARK: Entries

    @inline(__always)
    private func pointer(_ index: DeltaIndex) -> UnsafeMutablePointer<DeltaEntry> {
        assert(index.rawValue < entryLimit)
        let block = unsafe blocks[Int(index.rawValue >> DeltaTable.blockShift)]
        return unsafe block + Int(index.rawValue & UInt32(DeltaTable.blockCapacity - 1))
    }

    subscript(index: DeltaIndex) -> DeltaEntry {
        @inline(__always)
        unsafeAddress { unsafe UnsafePointer(pointer(index)) }
        @inline(__always)
        unsafeMutableAddress { unsafe pointer(index) }
    }

    /// Valid until the table changes.
    func address(of index: DeltaIndex) -> UnsafePointer<DeltaEntry> { unsafe UnsafePointer(pointer(index)) }

    /// Prefetches an entry into the CPU cache.
    @inline(__always)
    func prefetch(_ index: DeltaIndex) {
        let start = unsafe UnsafeRawPointer(pointer(index))
        for offset in stride(from: 0, to: MemoryLayout<DeltaEntry>.size, by: Self.lineByteCount) {
            unsafe aviary_prefetch(start + offset)
        }
    }

    /// Prefetches the first bytes of an entry's name and data into the CPU cache.
    @inline(__always)
    func prefetchBytes(of index: DeltaIndex) {
        let entry = unsafe pointer(index)
        unsafe aviary_prefetch(entry.pointee.name.start)
        let data = unsafe entry.pointee.data
        guard let start = unsafe data.start else { return }
        unsafe aviary_prefetch(start)
        if data.count > Self.lineByteCount { unsafe aviary_prefetch(start + Self.lineByteCount) }
    }

    /// Prefetches the bucket at which `find` starts.
    @inline(__always)
    func prefetch(parent: NodeID, nameHash: UInt64) {
        unsafe aviary_prefetch(slots + Int(home(DeltaTable.hash(parent: parent, nameHash: nameHash))))
    }

    /// Prefetches the parent's list, which `insert` extends.
    @inline(__always)
    func prefetchChildren(of parent: NodeID) { parents.prefetch(parent) }

    /// Prefetches the link that `insert` changes in the parent's newest entry.
    @inline(__always)
    func prefetchSibling(below parent: NodeID) {
        let first = parents.list(of: parent).first
        if !first.isNone { unsafe aviary_prefetch(UnsafeRawPointer(pointer(first) + 1) - 1) }
    }

    /// The first entry whose bucket matches a table hash, which may be that of another key. Reads no entry.
    @inline(__always)
    func guess(hash: UInt64) -> DeltaIndex {
        var slot = home(hash)
        while case let word = unsafe slots[Int(slot)], word != 0 {
            if word >> 32 == hash >> 32 { return DeltaIndex(rawValue: UInt32(truncatingIfNeeded: word) - 1) }
            slot = (slot + 1) & mask
        }
        return .none
    }

    /// Prefetches the entries that a loop over `order` will visit soon after `position`.
    @inline(__always)
    func prefetch(after position: Int, in order: [DeltaIndex]) {
        let (far, near) = (position + 16, position + 8)
        if far < order.count { prefetch(order[far]) }
        if near < order.count { prefetchBytes(of: order[near]) }
    }

    private static let lineByteCount = 64

    /// The table hash of a key.
    @inline(__always)
    static func hash(parent: NodeID, nameHash: UInt64) -> UInt64 {
        let mixed = (nameHash ^ (parent.rawValue &* 0x9E37_79B9_7F4A_7C15)) &* 0xD1B5_4A32_D192_ED03
        return mixed ^ (mixed >> 32)
    }

    /// The entry of a key, or `none`.
    ///
    /// - Parameter nameHash: `hash64` of `keyName`.
    @inline(__always)
    func find(parent: NodeID, keyName: RawSpan, nameHash: UInt64) -> DeltaIndex {
        let hash = DeltaTable.hash(parent: parent, nameHash: nameHash)
        var slot = home(hash)
        while true {
            let word = unsafe slots[Int(slot)]
            if word == 0 { return .none }
            if word >> 32 == hash >> 32 {
                let index = DeltaIndex(rawValue: UInt32(truncatingIfNeeded: word) - 1)
                let entry = unsafe pointer(index)
                if unsafe entry.pointee.parent == parent, unsafe keyName.equals(entry.pointee.keyName) {
                    return index
                }
            }
            slot = (slot + 1) & mask
        }
    }

    /// Adds an entry with an empty ACL and empty data. The key must not be in the table.
    ///
    /// - Parameter longName: the full name if it is too long for a key, so that `keyName` is truncated and hashed;
    ///   otherwise empty.
    mutating func insert(
        _ node: Znode, parent: NodeID, keyName: RawSpan, nameHash: UInt64, longName: RawSpan, flags: DeltaEntry.Flags
    ) -> DeltaIndex {
        if (count + 1) * 3 > Int(mask + 1) * 2 { growTable() }
        let name = copyName(keyName, longName)
        let hash = DeltaTable.hash(parent: parent, nameHash: nameHash)
        let list = parents.list(of: parent)
        let index = takeEntry()
        unsafe pointer(index).initialize(
            to: DeltaEntry(
                node: node, parent: parent, hash: hash, nameHash: nameHash, checksum: 0, dataHash: 0, name: name,
                keyNameByteCount: UInt16(truncatingIfNeeded: keyName.byteCount), flags: flags, acl: .empty,
                data: .empty, dataCapacity: 0, next: list.first, previous: .none))
        if !list.first.isNone { self[list.first].previous = index }
        parents.update(parent, first: index, adding: 1)
        place(hash, index)
        count += 1
        changeOrder(of: parent) { order, table in order.insert(index, in: table) }
        return index
    }

    /// Removes an entry without leaving a tombstone.
    mutating func remove(_ index: DeltaIndex) {
        let entry = self[index]
        changeOrder(of: entry.parent) { order, table in order.remove(index, in: table) }
        unplace(entry.hash, index)
        if entry.previous.isNone {
            parents.update(entry.parent, first: entry.next, adding: -1)
        } else {
            self[entry.previous].next = entry.next
            parents.update(entry.parent, first: parents.list(of: entry.parent).first, adding: -1)
        }
        if !entry.next.isNone { self[entry.next].previous = entry.previous }
        self[index].flags = [.free, .removed]
        self[index].next = firstFree
        firstFree = index
        count -= 1
    }

    private mutating func takeEntry() -> DeltaIndex {
        if !firstFree.isNone {
            let index = firstFree
            firstFree = self[index].next
            return index
        }
        if unsafe Int(entryLimit) == blocks.count << Int(DeltaTable.blockShift) {
            unsafe blocks.append(UnsafeMutablePointer<DeltaEntry>.allocate(capacity: DeltaTable.blockCapacity))
        }
        entryLimit += 1
        // Later inserts will use the memory that follows.
        let ahead = unsafe UnsafeRawPointer(pointer(DeltaIndex(rawValue: entryLimit - 1)) + 3)
        for offset in stride(from: 0, to: MemoryLayout<DeltaEntry>.stride, by: Self.lineByteCount) {
            unsafe aviary_prefetch(ahead + offset)
        }
        return DeltaIndex(rawValue: entryLimit - 1)
    }

    /// Replaces the name of a tombstone that is being reused for a new znode with the same key. The names can differ
    /// only if both are too long for a key, and have the same prefix and hash.
    mutating func setName(_ index: DeltaIndex, keyName: RawSpan, longName: RawSpan) {
        self[index].name = copyName(keyName, longName)
    }

    private mutating func copyName(_ keyName: RawSpan, _ longName: RawSpan) -> ByteRun {
        if longName.byteCount == 0 { return arena.copy(keyName) }
        let builder = ByteBuilder(capacity: keyName.byteCount + longName.byteCount)
        builder.append(keyName)
        builder.append(longName)
        return arena.copy(builder.bytes)
    }

    // MARK: The hash table

    /// The first bucket to probe. It depends only on the bits that a bucket holds, so moving one reads no entry.
    @inline(__always)
    private func home(_ hashOrBucket: UInt64) -> UInt64 { (hashOrBucket >> 32) & mask }

    private func place(_ hash: UInt64, _ index: DeltaIndex) {
        var slot = home(hash)
        while unsafe slots[Int(slot)] != 0 { slot = (slot + 1) & mask }
        unsafe slots[Int(slot)] = (hash >> 32) << 32 | UInt64(index.rawValue + 1)
    }

    /// Empties a bucket and shifts the later buckets of its probe sequence back, so that the hash table needs no
    /// deletion markers.
    private func unplace(_ hash: UInt64, _ index: DeltaIndex) {
        var hole = home(hash)
        while unsafe UInt32(truncatingIfNeeded: slots[Int(hole)]) != index.rawValue + 1 { hole = (hole + 1) & mask }
        var slot = (hole + 1) & mask
        while unsafe slots[Int(slot)] != 0 {
            let home = home(unsafe slots[Int(slot)])
            if (slot &- home) & mask >= (slot &- hole) & mask {
                unsafe slots[Int(hole)] = slots[Int(slot)]
                hole = slot
            }
            slot = (slot + 1) & mask
        }
        unsafe slots[Int(hole)] = 0
    }

    @inline(never)
    private mutating func growTable() {
        let oldCount = Int(mask) + 1
        let old = unsafe slots
        mask = UInt64(oldCount * 2 - 1)
        unsafe slots = DeltaTable.makeSlots(oldCount * 2)
        for position in 0..<oldCount {
            let word = unsafe old[position]
            if word != 0 {
                let index = DeltaIndex(rawValue: UInt32(truncatingIfNeeded: word) - 1)
                place(word, index)
            }
        }
        unsafe old.deallocate()
    }

    // MARK: Children and bytes

    /// The linked list of a parent's entries: its first entry and its length. Follow `next` for the rest.
    func children(of parent: NodeID) -> ParentTable.List { parents.list(of: parent) }

    /// This table's entries for the children of `parent`, in key order. If there are many, the sorted list is cached
    /// and kept up to date.
    mutating func order(of parent: NodeID) -> ChildOrder {
        if let order = cheapOrder(of: parent) { return order }
        let order = makeOrder(of: parent)
        orders[parent] = order
        return order
    }

    /// Like `order`, but returns nil if that would sort many entries.
    func cheapOrder(of parent: NodeID) -> ChildOrder? {
        orders[parent] ?? (children(of: parent).count < DeltaTable.orderedCountMin ? makeOrder(of: parent) : nil)
    }

    /// The entries of a parent in key order.
    func makeOrder(of parent: NodeID) -> ChildOrder {
        var indexes: [DeltaIndex] = []
        let list = children(of: parent)
        indexes.reserveCapacity(Int(list.count))
        var index = list.first
        while !index.isNone {
            indexes.append(index)
            index = self[index].next
        }
        // The linked list is ordered newest first, and newer names often sort later. Reversing it gives the sort nearly
        // sorted input.
        indexes.reverse()
        indexes.sort { left, right in unsafe RawSpan(self[left].keyName).precedes(RawSpan(self[right].keyName)) }
        return ChildOrder(indexes)
    }

    /// Returns the cached sorted child lists of all parents, and clears the cache.
    mutating func takeOrders() -> ByParent<ChildOrder> {
        defer { orders = ByParent() }
        return orders
    }

    @inline(__always)
    private mutating func changeOrder(
        of parent: NodeID, _ change: (inout ChildOrder, borrowing DeltaTable) -> Void
    ) {
        guard !orders.isEmpty, let place = orders.index(of: parent) else { return }
        // Move the sorted child list out of the cache, so that changing it does not trigger a copy-on-write.
        var order = ChildOrder([])
        swap(&order, &orders[place])
        change(&order, self)
        swap(&order, &orders[place])
    }

    private static let orderedCountMin = 64

    /// The bytes that `run` points to, which must be in this table's arena.
    @_lifetime(borrow self)
    func bytes(_ run: ByteRun) -> RawSpan { unsafe _overrideLifetime(RawSpan(run), borrowing: self) }

    /// Returns a copy of an entry, whose bytes no later change overwrites.
    mutating func share(_ index: DeltaIndex) -> DeltaEntry {
        self[index].dataCapacity = 0
        return self[index]
    }

    /// Replaces the ACL of an entry.
    mutating func setACL(_ index: DeltaIndex, _ list: RawSpan) { self[index].acl = arena.copy(list) }

    /// Replaces the data of an entry. The caller must update the data size in `node`.
    ///
    /// - Parameter isInPlaceAllowed: false if the old bytes must survive because a multi may be rolled back.
    mutating func setData(_ index: DeltaIndex, _ data: RawSpan, isInPlaceAllowed: Bool) {
        let count = data.byteCount
        let entry = self[index]
        self[index].flags.remove(.dataBelow)
        self[index].dataHash = 0
        if isInPlaceAllowed, count <= entry.dataCapacity, let start = unsafe entry.data.start {
            unsafe data.withUnsafeBytes { source in
                if let base = source.baseAddress, count > 0 { unsafe start.copyMemory(from: base, byteCount: count) }
            }
            self[index].data.count = count
            return
        }
        self[index].data = arena.copy(data)
        self[index].dataCapacity = count == 0 ? 0 : ByteArena.rounded(count)
    }
}
