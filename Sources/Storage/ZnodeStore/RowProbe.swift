internal import CIntrinsics
internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import ZnodeTree

/// Finds the rows of upcoming requests together, and marks the lookups that would wait for the disk. It remembers where
/// the rows are, so that the reads that follow need no search. The article *ColdReads* has the design.
struct RowProbe: ~Copyable {
    /// The next search of one lookup.
    private struct Step {
        var lookup: Int
        /// In `keys`.
        var key: Range<Int>
        var target: Target
    }

    private enum Target {
        /// A znode's row, in the newest of these runs, or in `nodes` if there is none. `hash` is that of the key, and is
        /// set only for the first search: a row below a run's miss needs the checks of `StoreView.runValue`.
        case row(runs: UInt64, hash: UInt64?)
        case chunk
        case firstChild
    }

    private var pages = PageProbe()
    /// False for the probe of one `load`.
    private let remembers: Bool
    private let keys = ByteBuilder(capacity: 0)
    private var steps: [Step] = []
    /// The hash of each lookup's key.
    private var hashes: [UInt64] = []
    /// The root pages of `nodes`, `chunks` and each run in the current view. Empty before its first probe.
    private var roots: [Int] = []
    /// The rows found in the current view, in pairs that the low bits of a key's hash select. The newer row is first.
    private var found: [(hash: UInt64, value: PageProbe.Value?)] = []
    private var aging = CacheAging()

    private static let foundCount = 2_048
    /// How many lookups ahead the filters are prefetched.
    private static let prefetchDistance = 8
    /// The maximum number of consecutive disk reads for one lookup, in case its pages are evicted meanwhile.
    private static let roundCountMax = 16

    init(remembers: Bool = true) { self.remembers = remembers }

    /// Reads the missing pages of all lookups, one level of the B-trees at a time.
    static func load(_ list: inout LookupList, in view: borrowing StoreView) {
        var probe = RowProbe(remembers: false)
        var loaded: [LookupList.Lookup] = []
        defer { list.lookups += loaded }
        view.transaction.load(pages: list.lookups.compactMap(\.coldPage))
        for _ in 0..<roundCountMax where !list.lookups.isEmpty {
            for index in list.lookups.indices { list.lookups[index].coldPage = nil }
            probe.probe(&list, in: view)
            loaded += list.lookups.lazy.filter { $0.coldPage == nil }
            list.lookups.removeAll { $0.coldPage == nil }
            view.transaction.load(pages: list.lookups.compactMap(\.coldPage))
        }
    }

    /// Must be called when the reader leaves its view.
    mutating func viewChanged() {
        roots.removeAll(keepingCapacity: true)
        found.removeAll(keepingCapacity: true)
    }

    /// Reads a row that the last probes have found. Returns false if the caller must search for it.
    func read(parent: NodeID, keyName: RawSpan, in view: borrowing StoreView, into buffer: ZnodeBuffer) -> Bool {
        guard !found.isEmpty else { return false }
        let key = keys
        key.removeAll()
        ZnodeKey.append(parent: parent, keyName: keyName, to: key)
        let hash = hash64(key.bytes)
        let slot = Self.slot(of: hash)
        let entry = found[found[slot].hash == hash ? slot : slot + 1]
        guard entry.hash == hash, let value = entry.value else { return false }
        // The row's checksum covers its key, so decoding also rejects another key with the same hash.
        return (try? ZnodeRow.decode(key: key.bytes, value: value.bytes(in: view.transaction), into: buffer)) != nil
    }

    mutating func probe(_ list: inout LookupList, in view: borrowing StoreView) {
        prepare(for: view)
        let (keys, runs) = (keys, view.runs)
        keys.removeAll()
        keys.append(list.bytes.bytes)
        hashes.removeAll(keepingCapacity: true)
        for lookup in list.lookups {
            let hash = hash64(keys.bytes.extracting(lookup.key))
            if hashes.count < Self.prefetchDistance { runs?.prefetch(hash: hash) }
            hashes.append(hash)
            unsafe found.withUnsafeBufferPointer {
                unsafe aviary_prefetch($0.baseAddress?.advanced(by: Self.slot(of: hash)))
            }
        }
        for (index, lookup) in list.lookups.enumerated() {
            if index + Self.prefetchDistance < hashes.count {
                runs?.prefetch(hash: hashes[index + Self.prefetchDistance])
            }
            let target = Target.row(runs: runs?.candidates(forHash: hashes[index]) ?? 0, hash: hashes[index])
            steps.append(Step(lookup: index, key: lookup.key, target: target))
        }
        while !steps.isEmpty {
            let count = steps.count
            pages.removeAll()
            for step in steps { unsafe pages.add(keys.bytes.extracting(step.key), root: root(of: step.target)) }
            pages.run(in: view.transaction)
            for index in 0..<count { follow(steps[index], pages.outcome(of: index), &list, view) }
            steps.removeFirst(count)
        }
    }

    private static func slot(of hash: UInt64) -> Int { Int(hash % UInt64(foundCount)) & ~1 }

    private mutating func prepare(for view: borrowing StoreView) {
        if remembers { ageCachedPages(view) }
        guard roots.isEmpty else { return }
        let runNames = view.runs?.table.runs.map { StoreDatabases.runNames[$0.slot] } ?? []
        for name in [StoreDatabases.nodesName, StoreDatabases.chunksName] + runNames {
            roots.append(view.transaction.rootPage(ofDatabaseNamed: name))
        }
        if remembers { found += repeatElement((hash: 0, value: nil), count: Self.foundCount) }
    }

    private mutating func ageCachedPages(_ view: borrowing StoreView) {
        let file = view.file
        let hasPeriodEnded = aging.advance(
            to: MonotonicClock.nanoseconds, majorFaultCount: { PageFaults.majorCount },
            residentPageCount: { (file.residency.byteCount ?? 0) / file.environment.pageByteCount })
        if hasPeriodEnded { view.transaction.forgetCachedPages() }
        pages.checksNeighbors = aging.trustsNeighbors
    }

    private func root(of target: Target) -> Int {
        switch target {
        case .row(runs: 0, _), .firstChild: roots[0]
        case .chunk: roots[1]
        case .row(let runs, _): roots[2 + runs.trailingZeroBitCount]
        }
    }

    /// Records the outcome of a search, and adds the searches that follow from it.
    private mutating func follow(
        _ step: Step, _ outcome: PageProbe.Outcome, _ list: inout LookupList, _ view: borrowing StoreView
    ) {
        switch (outcome, step.target) {
        case (.cold(let page), _):
            aging.missCount += 1
            list.lookups[step.lookup].coldPage = page
        case (.notFound, .row(let runs, _)) where runs != 0:
            steps.append(Step(lookup: step.lookup, key: step.key, target: .row(runs: runs & (runs - 1), hash: nil)))
        case (.found(let value), .row(_, let hash)):
            if remembers, let hash {
                let slot = Self.slot(of: hash)
                (found[slot], found[slot + 1]) = ((hash, value), found[slot])
            }
            let (need, row) = (list.lookups[step.lookup].need, value.bytes(in: view.transaction))
            list.lookups[step.lookup].isFound = !row.isEmpty
            let continues = need == .children || need == .data && ZnodeRow.hasLargeData(value: row)
            list.lookups[step.lookup].isComplete = !row.isEmpty && !continues && hash != nil
            guard continues, let (node, _) = try? ZnodeRow.peek(value: row) else { return }
            // Node IDs begin the keys of both children and chunks. Chunk 0 follows the ID with two zeros.
            let start = keys.count
            keys.append(bigEndian: node.rawValue)
            keys.append(zeros: 2)
            steps.append(
                Step(lookup: step.lookup, key: start..<keys.count, target: need == .data ? .chunk : .firstChild))
        default: break
        }
    }
}
