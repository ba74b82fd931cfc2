internal import CLMDB

/// An error from LMDB or the operating system, with the operation, the file and the remedy.
package struct LMDBError: Error, Equatable, Sendable, CustomStringConvertible {
    /// LMDB's return codes by name. Any other code is a system error number.
    package enum Kind: Equatable, Sendable {
        case keyExists, notFound, pageNotFound, corrupted, fatal, versionMismatch, notAnEnvironment
        case mapFull, databasesFull, readersFull, transactionFull, cursorFull, pageFull, mapResized, incompatible
        case badReaderSlot, badTransaction, badValueSize, badDatabase
        /// This process has the environment open already.
        case openTwice
        /// The linked library writes a file format that the store cannot check.
        case unsupportedLibrary(LibraryVersion)
        /// A system error number (`errno`).
        case system(Int32)
    }

    package var kind: Kind
    /// The operation that failed, such as "commit".
    package var operation: String
    /// The data file.
    package var path: String

    package init(_ kind: Kind, _ operation: String, path: String) {
        self.kind = kind
        self.operation = operation
        self.path = path
    }

    init(code: Int32, _ operation: String, path: String) {
        self.init(Kind(code: code), operation, path: path)
    }

    package var description: String { "\(path): \(operation): \(kind.text)" }
}

extension LMDBError.Kind {
    init(code: Int32) {
        switch code {
        case MDB_KEYEXIST: self = .keyExists
        case MDB_NOTFOUND: self = .notFound
        case MDB_PAGE_NOTFOUND: self = .pageNotFound
        case MDB_CORRUPTED: self = .corrupted
        case MDB_PANIC: self = .fatal
        case MDB_VERSION_MISMATCH: self = .versionMismatch
        case MDB_INVALID: self = .notAnEnvironment
        case MDB_MAP_FULL: self = .mapFull
        case MDB_DBS_FULL: self = .databasesFull
        case MDB_READERS_FULL: self = .readersFull
        case MDB_TXN_FULL: self = .transactionFull
        case MDB_CURSOR_FULL: self = .cursorFull
        case MDB_PAGE_FULL: self = .pageFull
        case MDB_MAP_RESIZED: self = .mapResized
        case MDB_INCOMPATIBLE: self = .incompatible
        case MDB_BAD_RSLOT: self = .badReaderSlot
        case MDB_BAD_TXN: self = .badTransaction
        case MDB_BAD_VALSIZE: self = .badValueSize
        case MDB_BAD_DBI: self = .badDatabase
        // Codes of LMDB 1.0, which the header of 0.9 lacks. Each maps to what 0.9 returns in the same situation.
        case -30_779: self = .corrupted  // MDB_PROBLEM
        case -30_772: self = .system(EIO)  // MDB_SHORT_WRITE
        case -30_770: self = .system(EACCES)  // MDB_IS_READONLY
        default: self = .system(code)
        }
    }

    /// Whether the error shows that the file's pages are inconsistent. If so, the file must be verified before further
    /// reads.
    package var indicatesCorruption: Bool {
        switch self {
        case .corrupted, .pageNotFound, .notAnEnvironment, .cursorFull, .pageFull: true
        default: false
        }
    }

    /// The cause and the remedy.
    package var text: String {
        switch self {
        case .keyExists: "the key already exists, or appended keys are not in ascending order"
        case .notFound: "no such key"
        case .pageNotFound: "a page refers to a page beyond the end of the file; rebuild the store"
        case .corrupted: "a page is corrupt; rebuild the store"
        case .fatal:
            "an earlier commit failed while writing its meta page; reopen the store"
        case .versionMismatch: "the file has the format of another LMDB release; use the release that wrote it"
        case .notAnEnvironment: "not an LMDB file, or its first two pages are corrupt; rebuild the store"
        case .mapFull: "the reserved address space is full; open with a larger map"
        case .databasesFull: "too many named databases"
        case .readersFull: "all reader slots are in use; close readers, or open the store with more slots"
        case .transactionFull: "the transaction has too many dirty pages; write less per transaction"
        case .cursorFull: "the B-tree is too deep, so it is corrupt; rebuild the store"
        case .pageFull: "a page is unexpectedly full; rebuild the store"
        case .mapResized: "another process enlarged the map; reopen the store"
        case .incompatible: "the database was created with different options"
        case .badReaderSlot: "the reader slot belongs to another thread or process"
        case .badTransaction: "the transaction is unusable after an earlier error; begin a new one"
        case .badValueSize: "the key is empty or too long, or the value is too long"
        case .badDatabase: "the database was closed or changed by another transaction"
        case .openTwice: "this process already has the file open; use that instance"
        case .unsupportedLibrary(let version): "LMDB \(version) is not supported, because its file format is unknown"
        case .system(let code): unsafe String(cString: aviary_lmdb_error_text(code))
        }
    }
}
