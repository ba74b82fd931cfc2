package import CoreTypes
internal import LMDB
package import PosixIO
import Synchronization
package import SystemPackage
internal import ZnodeTree

extension ZnodeStore {
    /// Verifies the whole last checkpoint: LMDB's page structure, the row checksums, data stored in chunks, each
    /// parent's count and digest of its children, and the totals in the meta row, which describes the whole tree.
    ///
    /// May run concurrently with checkpoints and readers. It holds one read transaction, so LMDB reuses no page
    /// meanwhile. For a background scrub, `pace` waits between steps. Memory use is a few pages, one bit per page, and
    /// eight bytes per znode with large data.
    ///
    /// - Throws: if the verification cannot run or is cancelled. Corruption is returned in the report instead.
    @discardableResult
    package func verify(_ pace: VerifyPace = .init()) throws(StoreError) -> VerifyReport {
        let number = readers.enter()
        defer { readers.leave(number) }
        var report = VerifyReport()
        do throws(StoreError) {
            var transaction: ReadTransaction?
            // Block commits until the LMDB meta page of the read transaction has been read from the file. LMDB keeps only
            // two meta pages and overwrites one on each commit, so the page could otherwise be gone or half written.
            let (file, handle, meta) = try writer.withLock { writer throws(StoreError) in
                let begun = try writer.file.beginReading()
                let handle = try StoreError.ofFiles { () throws(FileError) in
                    try fileSystem.open(StoreFiles.data(in: directory), [])
                }
                let meta = try MetaPage.read(handle, transaction: begun.transactionID)
                transaction = consume begun
                return (writer.file, handle, meta)
            }
            if pace.checksPages {
                _ = try PageAudit.run(handle, meta, visitRow: nil) {
                    pace.afterStep?(VerifyProgress(byteCount: $1)) ?? true
                }
            }
            // Only now may LMDB read the file, because its pages are intact.
            if let begun = transaction.take() {
                let verifier = RowVerifier(path: path, pace: pace)
                try verifier.run(StoreView(file, begun))
                report = verifier.report
            }
        } catch {
            guard error.provesCorruption else { throw error }
            report.findings.append(error)
        }
        return report
    }

    /// Checks the pages of a store without opening it in LMDB, so that corruption cannot crash the process. For startup
    /// and offline tools. Does nothing if the directory has no store.
    ///
    /// Takes about 1 s per 2 GB in the page cache, plus the disk's time for uncached pages.
    ///
    /// - Parameter byteCountMax: in a larger file, only LMDB's two meta pages are checked, unless the file is shorter
    ///   than they claim and so may be truncated.
    /// - Throws: `.damaged` at the first page that is unreadable or unsafe for LMDB; `.notAStore` if the file does not
    ///   begin like a store.
    package static func checkPages(
        in directory: FilePath, byteCountMax: UInt64 = .max, _ fileSystem: any FileSystem = RealFileSystem()
    ) throws(StoreError) {
        let data = StoreFiles.data(in: directory)
        let isThere = try StoreError.ofFiles { () throws(FileError) in try fileSystem.exists(data) }
        guard isThere else { return }
        let file = try StoreError.ofFiles { () throws(FileError) in try fileSystem.open(data, []) }
        let meta = try MetaPage.read(file)
        let byteCount = try StoreError.ofFiles { () throws(FileError) in try file.byteCount() }
        if byteCount <= byteCountMax || byteCount / UInt64(meta.pageByteCount) <= meta.lastPage {
            _ = try PageAudit.run(file, meta)
        }
    }

    /// Returns the slot of the last checkpoint in a store that is not open. Returns nil if there is no store, or if it
    /// is too corrupt to read.
    ///
    /// - Throws: if the store is inaccessible.
    package static func checkpointSlot(in directory: FilePath) throws(StoreError) -> Slot? {
        do throws(StoreError) {
            let isThere = try StoreError.ofFiles { () throws(FileError) in
                try RealFileSystem().exists(StoreFiles.data(in: directory))
            }
            guard isThere else { return nil }
            var options = ZnodeStoreOptions()
            options.isReadOnly = true
            options.pagesCheckedByteCountMax = .max
            return try ZnodeStore.open(directory, options: options).meta()?.slot
        } catch {
            if error.provesCorruption { return nil }
            throw error
        }
    }
}
