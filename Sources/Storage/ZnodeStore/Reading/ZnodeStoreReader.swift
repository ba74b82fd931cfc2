internal import CoreTypes
internal import PosixIO
internal import Synchronization
package import ZnodeTree

/// Reads one consistent state of a `ZnodeStore`: the last checkpoint before the reader was created or renewed.
///
/// While a reader holds its state, the tables that later merges replace keep their disk space. Call
/// `renew` after every checkpoint and every step of maintenance. A reader is not thread-safe, so each thread needs its own.
package final class ZnodeStoreReader: ZnodeBaseReader {
    // Only one thread uses a reader at a time, so run-time exclusivity checks (4% of a read) are unnecessary.
    @exclusivity(unchecked) var view: StoreView
    @safe @exclusivity(unchecked) private var rows = RowProbe()
    private let store: ZnodeStore
    /// The reader's number in the store's `ReaderRegistry`.
    private let number: Int
    /// The number of reads until this reader next checks the store's resident memory against its limit.
    @exclusivity(unchecked) private var readsLeft = ZnodeStoreReader.readsPerResidencyCheck

    /// The number of reads between checks of the store's resident memory. A check costs about 1 µs, or 4 ns per read.
    /// Each read makes at most 64 KiB resident, so the limit is exceeded by at most 16 MiB between checks.
    private static let readsPerResidencyCheck = 256

    init(_ store: ZnodeStore) {
        self.store = store
        unsafe view = StoreView(store.tables)
        number = store.readers.enter()
    }

    deinit { store.readers.leave(number) }

    package func read(
        parent: NodeID, keyName: RawSpan, includingLargeData: Bool, into buffer: ZnodeBuffer
    ) throws(StorageFault) -> Bool {
        unsafe readsLeft -= 1
        if unsafe readsLeft == 0 { limitResidency() }
        if rows.read(parent: parent, keyName: keyName, into: buffer),
            !(includingLargeData && buffer.isDataLeftOut)
        {
            return true
        }
        return unsafe try view.read(
            parent: parent, keyName: keyName, includingLargeData: includingLargeData, into: buffer)
    }

    package func forEachChild(
        of parent: NodeID, after keyName: RawSpan,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        try forEachRow(below: parent, after: keyName, before: nil) { keyName, value throws(StorageFault) in
            value.isEmpty ? true : try body(keyName, value)
        }
    }

    package func forEachRow(
        below parent: NodeID, after keyName: RawSpan, before end: [UInt8]?,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        limitResidency()
        unsafe try view.forEachRow(below: parent, after: keyName, before: end, body)
    }

    package func lastKeyNames(of parent: NodeID, before keyName: [UInt8]?, count: Int) throws(StorageFault) -> [[UInt8]]
    {
        unsafe try view.lastKeyNames(of: parent, before: keyName, count: count)
    }

    package func unmergedRowCount(below parent: NodeID, countMax: Int) -> Int {
        unsafe view.unmergedRowCount(below: parent, countMax: countMax)
    }

    package func tombstoneCount(below parent: NodeID, after: RawSpan, countMax: Int, continues: (RawSpan) -> Bool)
        -> Int
    {
        unsafe view.tombstoneCount(below: parent, after: after, countMax: countMax, continues: continues)
    }

    package func forEachSystemRow(
        prefix: [UInt8], _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Void
    ) throws(StorageFault) {
        unsafe try view.forEachRow(.system, from: prefix) { key, value throws(StorageFault) in
            guard unsafe key.begins(with: prefix.span.bytes) else { return false }
            try body(key, value)
            return true
        }
    }

    package var verifiesPages: Bool { unsafe view.tables.hasPageChecksums }

    package func stopSharing() {
        let shared = unsafe view.tables
        unsafe view.tables = TableSet(shared.manifest, shared.tables, path: shared.path)
    }

    package func probe(_ list: inout LookupList) {
        if rows.noticesEvictions(store.residency) { unsafe view.tables.forgetLoadedPages() }
        unsafe rows.probe(&list, in: view.tables)
    }

    package func loadPages(of list: inout LookupList) {
        let blockByteCount = store.isWarmingUp.load(ordering: .relaxed) ? WarmUp.missByteCount : 0
        unsafe RowProbe.load(&list, in: view.tables, blockByteCount: blockByteCount)
    }

    package func renew() throws(StorageFault) {
        rows.viewChanged()
        unsafe view.tables = store.tables
        store.readers.renewed(number)
    }

    private func limitResidency() {
        unsafe store.residency.releaseIfNeeded(view.tables)
        unsafe readsLeft = ZnodeStoreReader.readsPerResidencyCheck
    }
}

/// Tracks when each reader took its state. The oldest one shows how long replaced tables have been kept.
final class ReaderRegistry: Sendable {
    /// Monotonic start times in nanoseconds, indexed by reader number; 0 for an unused number.
    private let starts = Mutex<[UInt64]>([])

    /// Registers a new reader and returns its number.
    func enter() -> Int {
        let now = MonotonicClock.nanoseconds
        return starts.withLock { starts in
            if let free = starts.firstIndex(of: 0) {
                starts[free] = now
                return free
            }
            starts.append(now)
            return starts.count - 1
        }
    }

    func renewed(_ number: Int) {
        let now = MonotonicClock.nanoseconds
        starts.withLock { $0[number] = now }
    }

    func leave(_ number: Int) { starts.withLock { $0[number] = 0 } }

    /// The number of readers, and the age of the oldest state.
    var ages: (count: Int, oldestNanoseconds: UInt64) {
        let now = MonotonicClock.nanoseconds
        return starts.withLock { starts in
            let held = starts.filter { $0 != 0 }
            return (held.count, held.min().map { now - min(now, $0) } ?? 0)
        }
    }
}
