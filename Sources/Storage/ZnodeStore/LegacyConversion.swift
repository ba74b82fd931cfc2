internal import CoreTypes
internal import SystemPackage
internal import ZnodeTree

/// Copies a `LegacyFile` to tables, which that file overrides until it is removed.
struct LegacyConversion {
    let directory: StoreDirectory

    func run(_ options: ZnodeStoreOptions, progress: (Int) -> Bool) throws(StoreError) {
        var options = options
        options.isReadOnly = true
        options.pagesCheckedByteCountMax = 0
        do throws(StoreError) {
            try copy(ZnodeStore.open(directory.path, fileSystem: directory.fileSystem, options: options), progress)
        } catch {
            throw directory.withLegacyAdvice(error)
        }
    }

    /// Frees the copy's space, and brings back newer tables.
    func undo() {
        try? directory.removeTables()
        try? directory.rename(directory.overridden, to: directory.current.path)
    }

    private func copy(_ legacy: ZnodeStore, _ progress: (Int) -> Bool) throws(StoreError) {
        // Its pages are scattered, so reading them in file order is far faster than in key order.
        if legacy.options.fitsInMemory(legacy.tables) { try? legacy.verifyPages(of: legacy.tables, VerifyPace()) }
        // The file may be an old copy that the log no longer continues, and the tables the only store that it does.
        let slot = try legacy.meta()?.slot ?? .none
        if !directory.exists(directory.overridden), let meta = try? StoreView(directory.current.open()).meta(),
            meta.appliedSlot > slot
        {
            try directory.rename(directory.current.path, to: directory.overridden)
        }
        try directory.removeTables()
        do throws(StoreError) { try legacy.copy(to: directory.path, afterStep: progress) } catch {
            undo()
            guard error.isOutOfSpace else { throw error }
            throw StoreError(
                .outOfSpace, legacy.path,
                "converting the store of an earlier release needs up to \(legacy.usedByteCount >> 20 + 1) MiB of free space; "
                    + "the file is unchanged, so that release still runs")
        }
    }
}
