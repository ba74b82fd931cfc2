internal import LMDB
internal import PosixIO
internal import Synchronization

/// Reads a store into the page cache in file order, and verifies it, while the store serves. A volume that limits operations
/// delivers ten times more that way than through the single pages that requests ask for.
package final class WarmUp: Sendable {
    private let thread = Mutex<DedicatedThread?>(nil)
    private let hasEnded = Atomic(false)
    private let finding = Mutex<StoreError?>(nil)

    private static let readByteCount = 1_048_576
    /// Meanwhile a request's miss loads an aligned block of this size. It takes one of the volume's operations either way, and
    /// so does the warm-up's work instead of delaying it.
    static let missByteCount = 65_536

    /// Returns nil if the store was read when it was opened, or does not fit in memory.
    package init?(_ store: ZnodeStore) {
        guard store.usedByteCount > store.options.pagesCheckedByteCountMax, store.options.fitsInMemory(store.tables)
        else {
            return nil
        }
        thread.withLock { $0 = DedicatedThread(name: "aviary-warm", niceness: 5) { [self] in run(store) } }
    }

    package var isRunning: Bool { !hasEnded.load(ordering: .relaxed) }

    /// Returns the corruption that was found, once.
    package func takeFinding() -> StoreError? { finding.withLock { $0.take() } }

    package func stop() {
        hasEnded.store(true, ordering: .relaxed)
        thread.withLock { $0.take()?.join() }
    }

    private func run(_ store: ZnodeStore) {
        store.isWarmingUp.store(true, ordering: .relaxed)
        defer {
            store.isWarmingUp.store(false, ordering: .relaxed)
            hasEnded.store(true, ordering: .relaxed)
        }
        for number in store.tables.manifest.tables.map(\.number) {
            // A table that has replaced this one is in the page cache already.
            guard let table = store.tables.tables[number] else { continue }
            do throws(StoreError) {
                for pages in try store.tables.neededPages(ofTable: number) {
                    try table.file.verifyAll(in: pages) { _ in
                        hasEnded.load(ordering: .relaxed) ? nil : Self.readByteCount
                    }
                }
            } catch {
                if error.provesCorruption { finding.withLock { $0 = error } }
                return
            }
        }
    }
}

extension TableSet {
    /// The pages that reads can reach, approximately. On average, half of a run is merged already.
    fileprivate func neededPages(ofTable number: Int) throws(StoreError) -> [Range<Int>] {
        guard let pageCount = tables[number]?.file.geometry.pageCount else { return [] }
        guard let run = manifest.runs.firstIndex(where: { $0.number == number }) else { return [0..<pageCount] }
        // The pages at which the run alternates between unmerged and merged rows.
        var edges: [Int] = []
        for partition in manifest.partitions where (partition.mergedThrough < number) == edges.count.isMultiple(of: 2) {
            do throws(LMDBError) { edges.append(try page(at: partition.start, ofRun: run) ?? pageCount) } catch {
                throw StoreError(error)
            }
        }
        edges.append(pageCount)
        return stride(from: 1, to: edges.count, by: 2).map { min(edges[$0 - 1], edges[$0])..<edges[$0] }
    }

    private func page(at position: RowPosition, ofRun run: Int) throws(LMDBError) -> Int? {
        for section in Section.allCases where section >= position.section {
            let key = section == position.section ? position.key : []
            let rows = unsafe try Cursor(newest(section, runs: 1 << run, partition: 0), at: key.span.bytes)
            if rows.isAtRow { return rows.page }
        }
        return nil
    }
}
