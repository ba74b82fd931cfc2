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
        var hash: UInt64
        var partition: Int
        /// The search is in the newest of these runs, or in the partition if there is none.
        var runs: UInt64
        /// Whether a newer run seems to lack the key. The probe does not verify that, so the read must search again.
        var hasPassedRun = false
    }

    private enum Target {
        case row, chunk, firstChild

        var section: Section { self == .chunk ? .chunks : .nodes }
    }

    private var pages = PageProbe()
    /// False for the probe of one `load`.
    private let remembers: Bool
    private let keys = ByteBuilder(capacity: 0)
    private var steps: [Step] = []
    /// The pages at which the last probe has stopped.
    private var cold: [PageProbe.ColdPage] = []
    /// The rows found in the current view, in pairs that the low bits of a key's hash select. The newer row is first.
    private var found: [(hash: UInt64, place: PageProbe.Place?)] = []
    private let copies = PageCopies()
    private var aging = CacheAging()

    private static let foundCount = 2_048
    /// How many lookups ahead the filters are prefetched.
    private static let prefetchDistance = 8
    /// The maximum number of consecutive disk reads for one lookup, in case its pages are evicted meanwhile.
    private static let roundCountMax = 16

    init(remembers: Bool = true) { self.remembers = remembers }

    /// Reads the missing pages of all lookups, one level of the B-trees at a time.
    ///
    /// - Parameter blockByteCount: see `PageProbe.load`.
    static func load(_ list: inout LookupList, in tables: TableSet, blockByteCount: Int) {
        var probe = RowProbe(remembers: false)
        var loaded: [LookupList.Lookup] = []
        for _ in 0..<roundCountMax where !list.lookups.isEmpty {
            for index in list.lookups.indices { list.lookups[index].coldPage = nil }
            probe.probe(&list, in: tables)
            loaded += list.lookups.lazy.filter { $0.coldPage == nil }
            list.lookups.removeAll { $0.coldPage == nil }
            PageProbe.load(probe.cold, blockByteCount: blockByteCount)
        }
        list.lookups += loaded
    }

    /// Must be called when the reader leaves its view.
    mutating func viewChanged() { found.removeAll(keepingCapacity: true) }

    /// Reads a row that the last probes have found. Returns false if the caller must search for it.
    func read(parent: NodeID, keyName: RawSpan, into buffer: ZnodeBuffer) -> Bool {
        guard !found.isEmpty else { return false }
        let key = keys
        key.removeAll()
        ZnodeKey.append(parent: parent, keyName: keyName, to: key)
        let hash = hash64(key.bytes)
        let slot = Self.slot(of: hash)
        let entry = found[found[slot].hash == hash ? slot : slot + 1]
        guard entry.hash == hash, let value = entry.place?.value(of: key.bytes, using: copies) else { return false }
        return (try? ZnodeRow.decode(key: key.bytes, value: value.verified(), into: buffer)) != nil
    }

    mutating func probe(_ list: inout LookupList, in tables: TableSet) {
        if remembers, found.isEmpty { found += repeatElement((hash: 0, place: nil), count: Self.foundCount) }
        let keys = keys
        keys.removeAll()
        keys.append(list.bytes.bytes)
        cold.removeAll(keepingCapacity: true)
        for (index, lookup) in list.lookups.enumerated() {
            let step = step(for: index, key: lookup.key, .row, tables)
            if index < Self.prefetchDistance { tables.prefetch(among: step.runs, hash: step.hash) }
            steps.append(step)
            unsafe found.withUnsafeBufferPointer {
                unsafe aviary_prefetch($0.baseAddress?.advanced(by: Self.slot(of: step.hash)))
            }
        }
        for index in steps.indices where steps[index].runs != 0 {
            let ahead = index + Self.prefetchDistance
            if ahead < steps.count { tables.prefetch(among: steps[ahead].runs, hash: steps[ahead].hash) }
            steps[index].runs = tables.candidates(among: steps[index].runs, hash: steps[index].hash)
        }
        while !steps.isEmpty {
            let count = steps.count
            pages.removeAll()
            for step in steps {
                let database = tables.newest(step.target.section, runs: step.runs, partition: step.partition)
                unsafe pages.add(keys.bytes.extracting(step.key), in: database)
            }
            pages.run()
            for index in 0..<count { follow(steps[index], pages.outcome(of: index), &list, tables) }
            steps.removeFirst(count)
        }
    }

    /// Whether the kernel seems to be evicting pages.
    mutating func noticesEvictions(_ residency: Residency) -> Bool {
        aging.advance(
            to: MonotonicClock.nanoseconds, majorFaultCount: { PageFaults.majorCount },
            residentPageCount: { (residency.byteCount ?? 0) / MappedFile.machinePageByteCount })
    }

    private static func slot(of hash: UInt64) -> Int { Int(hash % UInt64(foundCount)) & ~1 }

    /// Its runs are not filtered yet.
    private func step(for lookup: Int, key range: Range<Int>, _ target: Target, _ tables: TableSet) -> Step {
        let keys = keys
        let key = keys.bytes.extracting(range)
        let partition = tables.partition(of: key, in: target.section)
        return Step(
            lookup: lookup, key: range, target: target, hash: hash64(key), partition: partition,
            runs: tables.unmergedRuns(ofPartition: partition))
    }

    /// Records the outcome of a search, and adds the searches that follow from it.
    private mutating func follow(
        _ step: Step, _ outcome: PageProbe.Outcome, _ list: inout LookupList, _ tables: TableSet
    ) {
        switch outcome {
        case .cold(let page):
            aging.missCount += 1
            cold.append(page)
            list.lookups[step.lookup].coldPage = page.number
        case .absent where step.runs != 0:
            var next = step
            next.runs &= step.runs - 1
            next.hasPassedRun = true
            steps.append(next)
        case .found(let value) where step.target == .row:
            if remembers, !step.hasPassedRun {
                let slot = Self.slot(of: step.hash)
                found[slot + 1] = found[slot]
                found[slot] = (step.hash, value.place)
            }
            let need = list.lookups[step.lookup].need
            let row = value.bytes
            list.lookups[step.lookup].isFound = !row.isEmpty
            let continues = need == .children || need == .data && ZnodeRow.hasLargeData(value: row)
            list.lookups[step.lookup].isComplete = !row.isEmpty && !continues
            guard continues, let (node, _) = try? ZnodeRow.peek(value: row) else { return }
            // Node IDs begin the keys of both children and chunks. Chunk 0 follows the ID with two zeros.
            let start = keys.count
            keys.append(bigEndian: node.rawValue)
            if need == .data { keys.append(zeros: 2) }
            var next = self.step(
                for: step.lookup, key: start..<keys.count, need == .data ? .chunk : .firstChild, tables)
            next.runs = tables.candidates(among: next.runs, hash: next.hash)
            steps.append(next)
        default: break
        }
    }
}
