internal import CoreTypes
internal import LMDB
package import PosixIO

/// Options for opening a store. None of them weakens durability.
package struct ZnodeStoreOptions: Sendable {
    /// The address space to reserve, which is the store's maximum size. It is reduced if it does not fit, and uses no
    /// memory.
    package var mapByteCount = 1 << 40
    /// The maximum number of concurrent readers.
    package var readerCountMax = 510
    /// The limit on the size of the file's pages in this process's page tables. Released pages stay in the page cache,
    /// and touching them again costs one minor fault per 64 KiB (about 5 µs). A limit below the working set therefore
    /// makes reads several times slower. Nil means no limit.
    package var residentByteCountMax: Int?
    /// Whether the kernel reads ahead. Nil: as long as the file is smaller than half of the available memory.
    package var readsAhead: Bool?
    /// The largest file whose pages are all checked on open, before they are mapped.
    package var pagesCheckedByteCountMax = UInt64(Limits.auditedAtOpenByteCountMax)
    /// The file system through which the page check reads.
    package var fileSystem: any FileSystem = RealFileSystem()
    /// Whether to open read-only, without writing checkpoints or creating a missing store.
    package var isReadOnly = false
    package var tuning = StoreTuning()

    package init() {}

    func environmentOptions(fileByteCount: Int) -> EnvironmentOptions {
        var made = EnvironmentOptions()
        made.mapByteCount = mapByteCount
        made.readerCountMax = readerCountMax
        made.isReadOnly = isReadOnly
        made.readsAhead = readsAhead(inFileOf: fileByteCount)
        return made
    }

    func readsAhead(inFileOf byteCount: Int) -> Bool {
        readsAhead ?? ResourceLimits.current.memoryByteCount.map { byteCount < $0 / 2 } ?? true
    }
}
