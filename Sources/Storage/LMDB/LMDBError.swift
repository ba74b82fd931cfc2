internal import CLMDB

/// An error from LMDB or the operating system, with the operation and the file.
package struct LMDBError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: Equatable, Sendable {
        case corrupted
        case truncated
        /// An appended key is empty, too long, or not above the previous one.
        case invalidKey
        /// The linked library writes a file format that this module cannot read.
        case unsupportedLibrary(LibraryVersion)
        /// A system error number (`errno`), or one of LMDB's negative codes.
        case system(Int32)
    }

    package var kind: Kind
    /// The operation that failed, such as "commit".
    package var operation: String
    package var path: String

    package init(_ kind: Kind, _ operation: String, path: String) {
        self.kind = kind
        self.operation = operation
        self.path = path
    }

    package var description: String { "\(path): \(operation): \(kind.text)" }
}

extension LMDBError.Kind {
    init(code: Int32) {
        switch code {
        case MDB_KEYEXIST, MDB_BAD_VALSIZE: self = .invalidKey
        case ENODATA: self = .truncated
        // LMDB 1.0's MDB_SHORT_WRITE, which 0.9 reports as EIO.
        case -30_772: self = .system(EIO)
        default: self = .system(code)
        }
    }

    package var text: String {
        switch self {
        case .corrupted: "the page is unreadable, or corrupt according to its checksum or structure"
        case .truncated: "the file is truncated, or was replaced by a shorter one"
        case .invalidKey: "a key is invalid or out of order"
        case .unsupportedLibrary(let version): "LMDB \(version) is not supported, because its file format is unknown"
        case .system(let code): unsafe String(cString: mdb_strerror(code))
        }
    }
}

/// Throws the error for a return code, unless the code means success.
func check(_ code: Int32, _ operation: @autoclosure () -> String, _ path: String) throws(LMDBError) {
    if code != 0 { throw LMDBError(.init(code: code), operation(), path: path) }
}
