internal import CoreTypes
package import PosixIO

/// How a store is opened. Nothing here weakens durability.
package struct ZnodeStoreOptions: Sendable {
    /// Address space to reserve: the size the store can grow to; less where it does not fit. Costs no memory.
    package var mapByteCount = 1 << 40
    /// Readers at one time.
    package var readerCountMax = 510
    /// Bytes of the file that may stand in this process's page tables before some are taken out of them again. What is
    /// taken out stays in the page cache: to touch it costs a minor fault for every 64 KiB (about 5 µs), so a bound
    /// below what is read all the time costs a multiple of the reads themselves. Nil: an eighth of `AllowedMemory`,
    /// and at least 192 MiB.
    package var residentByteCountMax: Int?
    /// Whether the kernel reads ahead. Nil: as long as the file is smaller than half of `AllowedMemory`.
    package var readsAhead: Bool?
    /// Bytes of a file up to which an open reads and checks all of its pages before it maps them.
    package var pagesCheckedByteCountMax = UInt64(Limits.auditedAtOpenByteCountMax)
    /// What pages are read through when they are checked.
    package var fileSystem: any FileSystem = RealFileSystem()
    /// For looking only: no checkpoint can be written, and a store that does not exist is not made.
    package var isReadOnly = false

    package init() {}

    func readsAhead(inFileOf byteCount: Int) -> Bool {
        readsAhead ?? AllowedMemory.byteCount.map { byteCount < $0 / 2 } ?? true
    }
}
