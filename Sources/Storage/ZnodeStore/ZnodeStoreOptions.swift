internal import CoreTypes
internal import PosixIO

/// Options for opening a store. None of them weakens durability.
package struct ZnodeStoreOptions: Sendable {
    /// A checkpoint fails if it would grow the store's merged size beyond this.
    package var byteCountMax = 1 << 40
    /// The limit on the size of the store's pages in this process's page tables. Released pages stay in the page cache,
    /// and touching them again costs one minor fault per 64 KiB (about 5 µs). A limit below the working set therefore
    /// makes reads several times slower. Nil means no limit.
    package var residentByteCountMax: Int?
    /// The largest store whose pages are all verified on open. Otherwise each is verified when it is used.
    package var pagesCheckedByteCountMax = Limits.auditedAtOpenByteCountMax
    /// Whether to open read-only, without creating or converting the store.
    package var isReadOnly = false
    package var tuning = StoreTuning()

    package init() {}

    func fitsInMemory(_ tables: TableSet) -> Bool {
        ResourceLimits.current.memoryByteCount.map { tables.byteCount < $0 / 4 * 3 } ?? true
    }
}
