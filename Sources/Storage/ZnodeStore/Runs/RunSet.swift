internal import CIntrinsics
internal import CoreTypes
internal import LMDB
internal import ZnodeTree

/// The runs of one state of a store, with their filters in memory. All arrays are in the table's order, newest first.
// Any thread may read it, because it does not change after `init`.
final class RunSet: @unchecked Sendable {
    let table: RunTable
    let databases: [Database]
    private let filters: [RunFilter]
    private let blocks: [RunFilter.Blocks]

    /// - Parameter former: an earlier state of the same file, whose filters are reused.
    init(
        _ table: RunTable, _ transaction: borrowing ReadTransaction, _ file: StoreFile, slots: [Database],
        former: RunSet?
    ) throws(StoreError) {
        var filters: [RunFilter] = []
        for run in table.runs {
            if let former, let index = former.table.runs.firstIndex(where: { $0.id == run.id }) {
                filters.append(former.filters[index])
            } else {
                filters.append(try RunFilter(of: run, transaction, file))
            }
        }
        self.table = table
        self.filters = filters
        databases = table.runs.map { slots[$0.slot] }
        blocks = filters.map(\.blocks)
    }

    /// Returns one bit for each run that may hold a key, or children of the parent whose ID is `key`.
    func candidates(for key: RawSpan) -> UInt64 { candidates(forHash: hash64(key)) }

    /// Prefetches the blocks that `candidates` reads.
    func prefetch(hash: UInt64) {
        let probe = RunFilter.Probe(hash: hash)
        for filter in blocks { unsafe aviary_prefetch(filter.block(of: probe)) }
    }

    func candidates(forHash hash: UInt64) -> UInt64 {
        let probe = RunFilter.Probe(hash: hash)
        var (found, index): (UInt64, UInt64) = (0, 0)
        for filter in blocks {
            if filter.mayContain(probe) { found |= 1 &<< index }
            index &+= 1
        }
        return found
    }

    /// The databases of the runs that may hold children of a parent.
    func databases(withChildrenOf parent: RawSpan) -> [Database] {
        let found = candidates(for: parent)
        return found == 0 ? [] : databases.indices.filter { found >> $0 & 1 == 1 }.map { databases[$0] }
    }
}

/// The row that records a deleted znode in a run: a checksum as in `ZnodeRow`, and the layout 0.
enum Tombstone {
    static func encode(key: RawSpan, into value: ByteBuilder) {
        value.removeAll()
        value.append(zeros: 9)
        let checksum = ZnodeRow.checksum(key: key, valueAfterChecksum: value.bytes.extracting(8..<9))
        value.overwrite(at: 0, littleEndian: checksum)
    }

    /// Whether a row is an intact tombstone. A corrupt one counts as a znode's row, whose checksum then fails.
    static func matches(key: RawSpan, value: RawSpan) -> Bool {
        value.byteCount == 9 && value.byte(at: 8) == 0 && ZnodeRow.verify(key: key, value: value)
    }
}
