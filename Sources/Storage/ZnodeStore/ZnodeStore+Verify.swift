package import CoreTypes
internal import Synchronization
package import SystemPackage
internal import ZnodeTree

extension ZnodeStore {
    /// Verifies the whole last checkpoint: the page checksums, the row checksums, data stored in chunks, each parent's count
    /// and digest of its children, and the totals in the meta row, which describes the whole tree.
    ///
    /// May run concurrently with checkpoints and readers, and keeps the tables of one state meanwhile. For a background scrub,
    /// `pace` waits between steps. Memory use is eight bytes per znode with large data.
    ///
    /// - Throws: if the verification cannot run or is cancelled. Corruption is returned in the report instead.
    @discardableResult
    package func verify(_ pace: VerifyPace = .init()) throws(StoreError) -> VerifyReport {
        let number = readers.enter()
        defer { readers.leave(number) }
        do throws(StoreError) {
            if !options.isReadOnly { try writer.withLock { writer throws(StoreError) in try writer.verifyFolder() } }
            try verifyPages(of: tables, pace)
            let verifier = RowVerifier(path: path, pace: pace, residency: residency)
            try verifier.run(StoreView(tables))
            return verifier.report
        } catch {
            guard error.provesCorruption else { throw error }
            return VerifyReport(findings: [error])
        }
    }

    func verifyPages(of tables: TableSet, _ pace: VerifyPace) throws(StoreError) {
        try tables.verifyPages { byteCount in
            residency.releaseIfNeeded(tables)
            return pace.afterStep?(VerifyProgress(byteCount: byteCount)) == false ? nil : 1_048_576
        }
    }

    /// Returns the slot of the last checkpoint in a store that is not open. Returns nil if there is no store, or if it
    /// is too corrupt to read.
    ///
    /// - Throws: if the store is inaccessible.
    package static func checkpointSlot(in directory: FilePath) throws(StoreError) -> Slot? {
        guard StoreDirectory(directory).hasStore else { return nil }
        do throws(StoreError) {
            var options = ZnodeStoreOptions()
            options.isReadOnly = true
            options.pagesCheckedByteCountMax = 0
            return try ZnodeStore.open(directory, options: options).meta()?.slot
        } catch {
            if error.provesCorruption { return nil }
            throw error
        }
    }
}
