internal import CoreTypes
internal import SystemPackage
internal import ZnodeTree

/// Replaces a `LegacyFile` with tables before the store opens. A crash leaves the file, and the next open begins again.
struct LegacyConversion {
    let directory: StoreDirectory

    /// - Returns: a message for the server log; nil if there was nothing to convert.
    func run(_ options: ZnodeStoreOptions, progress: (Int) -> Bool) throws(StoreError) -> String? {
        for suffix in [".new", ".new-lock", ".compact", ".compact-lock", "-lock"] {
            try directory.remove(FilePath(directory.legacy.string + suffix))
        }
        guard directory.exists(directory.legacy) else { return nil }
        if directory.exists(directory.overridden) {
            try directory.removeTables()
            try directory.rename(directory.overridden, to: directory.current.path)
        }
        var notice: String?
        if LegacyFile.isCurrent(in: directory) {
            var options = options
            options.pagesCheckedByteCountMax = 0
            try copy(openInPlace(options), progress)
            notice = "\(directory.legacy): converted the store to the tables in \(directory.current.path)"
        }
        try directory.removeLegacyFile()
        return notice
    }

    /// Opens the file without a change, which is how offline tools read it.
    func openInPlace(_ options: ZnodeStoreOptions) throws(StoreError) -> ZnodeStore {
        var options = options
        options.isReadOnly = true
        do throws(StoreError) {
            let store = try ZnodeStore(LegacyFile.open(in: directory), directory, options, notice: nil)
            _ = try store.meta()
            guard store.usedByteCount <= options.pagesCheckedByteCountMax else { return store }
            if let finding = try store.verify().findings.first { throw finding }
            return store
        } catch {
            guard error.provesCorruption, directory.exists(directory.current.path) else { throw error }
            let advice =
                "unless a release before 0.5 ran here last, remove this file, which overrides \(directory.current.path)"
            throw StoreError(error.kind, error.path, "\(error.what) (\(advice))")
        }
    }

    private func copy(_ legacy: ZnodeStore, _ progress: (Int) -> Bool) throws(StoreError) {
        // Its pages are scattered, so reading them in file order is far faster than in key order.
        if legacy.options.fitsInMemory(legacy.tables) { try? legacy.verifyPages(of: legacy.tables, VerifyPace()) }
        // The file may be an old copy that the log no longer continues, and the tables the only store that it does.
        let slot = try legacy.meta()?.slot ?? .none
        var newer: FilePath?
        if let meta = try? StoreView(directory.current.open()).meta(), meta.appliedSlot > slot {
            newer = try directory.setAside(directory.current.path)
        }
        try directory.removeTables()
        do throws(StoreError) { try legacy.copy(to: directory.path, afterStep: progress) } catch {
            try? directory.removeTables()
            if let newer { try? directory.rename(newer, to: directory.current.path) }
            guard error.isOutOfSpace else { throw error }
            throw StoreError(
                .outOfSpace, legacy.path,
                "converting the store of an earlier release needs up to \(legacy.usedByteCount >> 20 + 1) MiB of free space; "
                    + "the file is unchanged, so that release still runs")
        }
    }
}
