internal import CIntrinsics
internal import CoreTypes
internal import LMDB

/// The open tables of one manifest, and the way from a key to those that may hold it.
///
/// A set of runs is a mask, in which bit `i` stands for `manifest.runs[i]`.
// Any thread may read it, because it never changes after `init`.
final class TableSet: @unchecked Sendable {
    private typealias Databases = InlineArray<3, Database>

    /// A partition, without reference counts.
    private struct Route {
        var section: Section
        /// In `keys`.
        var start: Range<Int>
        var databases: Databases
        var unmergedRuns: UInt64
    }

    let manifest: Manifest
    /// By number. They keep the memory behind all databases and filters mapped.
    let tables: [Int: OpenTable]
    /// The runs, and then the partitions.
    let files: [MappedFile]
    let byteCount: Int
    /// False for the legacy file that an offline tool reads in place.
    let hasPageChecksums: Bool
    /// The store's path, for errors.
    let path: String
    private let routes: [Route]
    private let keys: ByteBuilder
    private let runs: [Databases]
    private let filters: [RunFilter.Blocks?]

    static let runCountMax = 64

    init(_ manifest: Manifest, _ tables: [Int: OpenTable], path: String) {
        invariant(manifest.runs.count <= Self.runCountMax, "too many runs")
        func databases(_ table: Manifest.Table) -> Databases {
            let file = tables[table.number]?.file
            invariant(file != nil || table.number == 0, "a listed table is not open")
            return Databases { file?.database(root: table.roots[$0]) ?? .empty }
        }
        let keys = ByteBuilder()
        routes = manifest.partitions.map { partition in
            let key = partition.start.key
            unsafe keys.append(key.span.bytes)
            return Route(
                section: partition.start.section, start: keys.count - key.count..<keys.count,
                databases: databases(partition.table),
                unmergedRuns: Self.newestRuns(manifest.runs.count { $0.number > partition.mergedThrough }))
        }
        runs = manifest.runs.map(databases)
        filters = manifest.runs.map { tables[$0.number]?.filter?.blocks }
        // The runs of a legacy file have no pages of their own.
        files = manifest.tables.filter { $0.geometry.pageCount > 0 }.compactMap { tables[$0.number]?.file }
        byteCount = files.reduce(0) { $0 + $1.geometry.byteCount }
        hasPageChecksums = files.allSatisfy { $0.geometry.salt != nil }
        self.keys = keys
        self.manifest = manifest
        self.tables = tables
        self.path = path
    }

    /// The same tables, with no page that counts as loaded. A long job thus reads ahead, and survives an unreadable page.
    func unloaded() -> TableSet {
        TableSet(
            manifest, tables.mapValues { OpenTable(MappedFile(unloaded: $0.file), filter: $0.filter) }, path: path)
    }

    static func newestRuns(_ count: Int) -> UInt64 { ~(UInt64.max << count) }

    /// The index of the partition that covers a key.
    func partition(of key: RawSpan, in section: Section) -> Int {
        let keys = keys
        let starts = keys.bytes
        var low = 1
        var high = routes.count
        while low < high {
            let middle = (low + high) / 2
            var isBefore = section < routes[middle].section
            if section == routes[middle].section { isBefore = key.precedes(starts.extracting(routes[middle].start)) }
            if isBefore { high = middle } else { low = middle + 1 }
        }
        return low - 1
    }

    /// The key at which a partition ends; nil if it reaches to the end of the section.
    func end(ofPartition index: Int, in section: Section) -> [UInt8]? {
        index + 1 < routes.count && routes[index + 1].section == section
            ? manifest.partitions[index + 1].start.key : nil
    }

    func unmergedRuns(ofPartition index: Int) -> UInt64 { routes[index].unmergedRuns }

    /// Narrows `runs` to those that may hold a key, or children of the parent whose ID has this hash.
    func candidates(among runs: UInt64, hash: UInt64) -> UInt64 {
        let probe = RunFilter.Probe(hash: hash)
        var found: UInt64 = 0
        for index in 0..<64 - runs.leadingZeroBitCount where filters[index]?.mayContain(probe) != false {
            found |= 1 &<< UInt64(index)
        }
        return found & runs
    }

    /// Prefetches the blocks that `candidates` reads.
    func prefetch(among runs: UInt64, hash: UInt64) {
        let probe = RunFilter.Probe(hash: hash)
        for index in 0..<64 - runs.leadingZeroBitCount { unsafe aviary_prefetch(filters[index]?.block(of: probe)) }
    }

    /// The database of the newest of `runs`, or that of the partition if there are none.
    func newest(_ section: Section, runs mask: UInt64, partition: Int) -> Database {
        mask == 0 ? routes[partition].databases[section.rawValue] : runs[mask.trailingZeroBitCount][section.rawValue]
    }

    /// The databases of `runs`, newest first, and then that of a partition.
    func databases(_ section: Section, runs mask: UInt64, partition: Int?) -> [Database] {
        var all: [Database] = []
        all.reserveCapacity(mask.nonzeroBitCount + 1)
        for index in runs.indices where mask >> index & 1 == 1 { all.append(runs[index][section.rawValue]) }
        if let partition { all.append(routes[partition].databases[section.rawValue]) }
        return all
    }

    /// Returns the newest value of a key, or nil if it is absent or deleted. Valid until the next use of `copies`.
    func find(_ key: RawSpan, in section: Section, ignoring ignored: UInt64 = 0, using copies: PageCopies)
        throws(LMDBError) -> StoredValue?
    {
        let partition = partition(of: key, in: section)
        var runs = routes[partition].unmergedRuns & ~ignored
        if runs != 0 { runs = candidates(among: runs, hash: hash64(key)) }
        while true {
            if let value = try newest(section, runs: runs, partition: partition).find(key, using: copies) {
                return section.isTombstone(byteCount: value.byteCount) ? nil : value
            }
            if runs == 0 { return nil }
            runs &= runs - 1
        }
    }

    /// Reads every page in file order, and compares it with its checksum.
    ///
    /// - Parameter next: receives the size of the last read, and returns that of the next one, or nil to cancel.
    func verifyPages(next: (_ byteCount: Int) -> Int?) throws(StoreError) {
        for file in files { try file.verifyAll(next: next) }
    }

    func forgetLoadedPages() { for file in files { file.forgetLoadedPages() } }
}

extension MappedFile {
    /// See `TableSet.verifyPages`.
    func verifyAll(in range: Range<Int>? = nil, next: (_ byteCount: Int) -> Int?) throws(StoreError) {
        let all = range ?? 0..<geometry.pageCount
        var pages = all.prefix(0)
        while let byteCount = next(pages.count * geometry.pageByteCount) {
            pages = pages.upperBound..<min(pages.upperBound + byteCount / geometry.pageByteCount, all.upperBound)
            if pages.isEmpty { return }
            load(pages: pages)
            do throws(LMDBError) { try verify(pages: pages) } catch { throw StoreError(error) }
        }
        throw StoreError(.cancelled, path, "verification")
    }
}
