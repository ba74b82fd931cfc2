internal import CoreTypes
internal import PosixIO
internal import Synchronization
package import ZnodeTree

/// Reads one consistent state of a `ZnodeStore`: the last checkpoint before the reader was created or renewed.
///
/// While a reader holds its state, LMDB cannot reuse the pages that later checkpoints replace, so the file grows. Call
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

    init(_ store: ZnodeStore, _ view: consuming StoreView) {
        self.store = store
        unsafe self.view = view
        number = store.readers.enter()
    }

    deinit { store.readers.leave(number) }

    package func read(
        parent: NodeID, keyName: RawSpan, includingLargeData: Bool, into buffer: ZnodeBuffer
    ) throws(StorageFault) -> Bool {
        unsafe readsLeft -= 1
        if unsafe readsLeft == 0 { look() }
        if unsafe rows.read(parent: parent, keyName: keyName, in: view, into: buffer),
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
        _ = try forEachChild(of: parent, after: keyName, end: nil, body)
    }

    package func forEachChild(
        of parent: NodeID, after keyName: RawSpan, end: [UInt8]?,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) -> Int {
        defer { look() }
        return unsafe try view.forEachChild(of: parent, after: keyName, end: end, body)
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
        let prefix = unsafe prefix.span.bytes
        unsafe try view.forEachRow(view.databases.system, "system", from: prefix) { key, value throws(StorageFault) in
            guard key.begins(with: prefix) else { return false }
            try body(key, value)
            return true
        }
    }

    package func probe(_ list: inout LookupList) { unsafe rows.probe(&list, in: view) }

    package func loadPages(of list: inout LookupList) { unsafe RowProbe.load(&list, in: view) }

    package func renew() throws(StorageFault) {
        // An optimized build (Swift 6.3) does not run the transaction's `deinit` when the view is simply assigned.
        var other = try store.makeView()
        rows.viewChanged()
        unsafe swap(&view, &other)
        store.readers.renewed(number)
    }

    private func look() {
        unsafe view.file.residency.releaseIfNeeded()
        unsafe readsLeft = ZnodeStoreReader.readsPerResidencyCheck
    }
}

/// Tracks when each reader began its read transaction. The oldest one shows how long page reuse has been blocked.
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

    /// The number of readers, and the age of the oldest read transaction.
    var ages: (count: Int, oldestNanoseconds: UInt64) {
        let now = MonotonicClock.nanoseconds
        return starts.withLock { starts in
            let held = starts.filter { $0 != 0 }
            return (held.count, held.min().map { now - min(now, $0) } ?? 0)
        }
    }
}
