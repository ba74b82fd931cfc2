package import CoreTypes
internal import LMDB
internal import PosixIO
package import SystemPackage
internal import ZnodeTree

extension ZnodeStore {
    /// Reads the whole of the last checkpoint and checks it: pages, checksums of rows, large data, what parents say of
    /// their children, counts and digests of the meta row.
    ///
    /// May run beside checkpoints and readers; holds one state meanwhile, so that the file may grow. For a scrub in the
    /// background the pace waits between steps. Memory: a few pages, one bit for each page, eight bytes for each znode
    /// with large data.
    ///
    /// - Throws: when it cannot be done, or is cancelled. Damage is no error but a finding of the report.
    @discardableResult
    package func verify(_ pace: VerifyPace = .init()) throws(StoreError) -> VerifyReport {
        let start = MonotonicClock.nanoseconds
        let number = readers.enter()
        defer { readers.leave(number) }
        // Nobody commits while the one write transaction is open: so the state that is read from here on has its meta page,
        // and that is not half written.
        let pause = try pauseCommits()
        let view = try StoreError.ofLMDB { () throws(LMDBError) in try StoreView(environment, databases) }
        var report = VerifyReport()
        do throws(StoreError) {
            let file = try StoreError.ofFiles { () throws(FileError) in
                try fileSystem.open(StoreFiles.data(in: directory), [])
            }
            let meta = try MetaPage.read(file, transaction: view.transaction.transactionID)
            _ = consume pause
            try walkPages(file, meta, pace, into: &report)
        } catch {
            guard error.provesDamage else { throw error }
            report.findings.append(error)
        }
        // What a damaged page makes of LMDB is not tried.
        if report.isWhole {
            let verifier = RowVerifier(path: path, pace: pace, report: report)
            try verifier.run(view)
            report = verifier.report
        }
        residency.releaseAfterWork()
        report.nanoseconds = MonotonicClock.nanoseconds - start
        return report
    }

    /// An open write transaction; nil where nobody writes.
    private func pauseCommits() throws(StoreError) -> WriteTransaction? {
        if options.isReadOnly { return nil }
        return try StoreError.ofLMDB { () throws(LMDBError) in try environment.beginWriting() }
    }

    private func walkPages(
        _ file: any File, _ meta: MetaPage, _ pace: VerifyPace, into report: inout VerifyReport
    ) throws(StoreError) {
        var progress = VerifyProgress()
        let pages = try PageAudit.run(file, meta, visitRow: nil) { pageCount, byteCount in
            progress.pageCount += pageCount
            progress.byteCount = byteCount
            return pace.afterStep?(progress) ?? true
        }
        report.usedPageCount = pages.usedPageCount
        report.freePageCount = pages.freePageCount
    }

    /// Checks the pages of the store of a directory without opening it, so that nothing in them can stop the process:
    /// for starts, and for offline tools. Does nothing where there is no store.
    ///
    /// Costs about 1 s for each 2 GB that are in the page cache, and the disk's time for what is not.
    ///
    /// - Throws: `.damaged` at the first page that LMDB could stumble over, or that the disk cannot read; `.notAStore` for
    ///   a file that does not even begin like one.
    package static func checkPages(in directory: FilePath) throws(StoreError) {
        try checkPages(in: directory, byteCountMax: .max, RealFileSystem())
    }

    /// The same for a file of at most so many bytes. Of a longer one only the first two pages are looked at, unless it
    /// ends before its last page.
    static func checkPages(
        in directory: FilePath, byteCountMax: UInt64, _ fileSystem: any FileSystem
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

    /// The slot of the last checkpoint in the store of a directory that is not open; nil if there is no store, or one
    /// that is too damaged to ask.
    ///
    /// - Throws: when the store could not be looked at.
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
            if error.provesDamage { return nil }
            throw error
        }
    }
}
