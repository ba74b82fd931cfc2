internal import CoreTypes
internal import LMDB
internal import PosixIO
internal import SnapshotFile
internal import SystemPackage
internal import ZnodeTree

/// An error from opening, writing or verifying the store, with the file, the key and the remedy.
package struct StoreError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: Equatable, Sendable {
        /// The disk is full. The previous state is intact, and the same call can succeed once space is available.
        case outOfSpace
        /// The store has reached its size limit. The previous state is intact.
        case mapFull
        /// A read or write failed. The previous state is intact, and the call may be retried.
        case failed
        /// The disk reported an I/O error for one of the store's files. The last committed state is intact.
        case ioError
        /// The file is corrupt, or the disk has lost part of it.
        case damaged
        /// The snapshot is invalid, incomplete or inconsistent.
        case damagedSnapshot
        /// Written by a newer version of this software.
        case newerVersion(UInt32)
        /// The linked LMDB is a release that is not supported. This says nothing about the file.
        case unsupportedLibrary
        /// The file is not a store.
        case notAStore
        /// The caller cancelled the work, by returning false from its throttling callback.
        case cancelled
    }

    package var kind: Kind
    package var path: String
    /// The operation and the failure, with the key if there is one.
    package var what: String

    package init(_ kind: Kind, _ path: String, _ what: String) {
        self.kind = kind
        self.path = path
        self.what = what
    }

    /// Whether the disk is full. The same call can succeed once space is available.
    package var isOutOfSpace: Bool { kind == .outOfSpace }

    /// Whether the error proves that the store is corrupt, rather than merely inaccessible.
    package var provesCorruption: Bool { kind == .damaged || kind == .notAStore }

    package var description: String { "\(path): \(what); \(remedy)" }

    /// The remedy for the operator.
    package var remedy: String {
        switch kind {
        case .outOfSpace: "free space on the file system, or enlarge it"
        case .mapFull: "raise the limit on the store's size"
        case .failed where what.hasSuffix("\(Errno.tooManyOpenFiles)"): "raise the open file limit"
        case .failed: "check the kernel log; the operation can be retried"
        case .ioError: "check the disk and the kernel log"
        case .damaged: StoreError.rebuildRemedy
        case .damagedSnapshot: "use another snapshot"
        case .newerVersion: "use the version that wrote it, or a newer one"
        case .unsupportedLibrary: "install LMDB 0.9 or 1.0 and link this program against it; the data is unchanged"
        case .notAStore: "check the path, or rebuild the store from the newest snapshot and the transaction log"
        case .cancelled: "run it again later"
        }
    }

    static let rebuildRemedy = "rebuild the store from the newest snapshot and the transaction log: aviaryctl rebuild"
}

extension StoreError {
    init(_ error: LMDBError) {
        let kind: Kind
        switch error.kind {
        case .unsupportedLibrary: kind = .unsupportedLibrary
        case .system(let code) where StoreError.spaceCodes.contains(code): kind = .outOfSpace
        case .system(let code) where StoreError.unreadableCodes.contains(code): kind = .ioError
        case .system: kind = .failed
        case .corrupted, .truncated, .invalidKey: kind = .damaged
        }
        self.init(kind, error.path, "\(error.operation): \(error.kind.text)")
    }

    /// Wraps an error from writing a table or a manifest.
    init(tableFile error: FileError) {
        self.init(error)
        if StoreError.unreadableCodes.contains(error.errno.rawValue) { kind = .ioError }
    }

    init(_ error: FileError) {
        let isUnreadable = error.operation == .read && StoreError.unreadableCodes.contains(error.errno.rawValue)
        let kind: Kind = error.isOutOfSpace ? .outOfSpace : isUnreadable ? .damaged : .failed
        let place = error.offset.map { " at offset \($0)" } ?? ""
        self.init(kind, error.path.string, "\(error.operation.rawValue)\(place): \(error.errno)")
    }

    /// Wraps an error from writing or reading a snapshot.
    init(_ error: SnapshotError) {
        let kind: Kind
        switch error.kind {
        case .newerVersion(let version): kind = .newerVersion(version)
        case .cancelled: kind = .cancelled
        case .file(let failure) where failure.isOutOfSpace:
            self.init(failure)
            return
        case .file: kind = .failed
        default: kind = .damagedSnapshot
        }
        let place = error.offset.map { " at offset \($0)" } ?? ""
        self.init(kind, error.path.string, "snapshot: \(error.field)\(place): \(error.kind.text)")
    }

    /// Runs `body` and wraps any snapshot error.
    static func ofSnapshots<Result: ~Copyable>(
        _ body: () throws(SnapshotError) -> Result
    ) throws(StoreError) -> Result {
        do throws(SnapshotError) { return try body() } catch { throw StoreError(error) }
    }

    /// Runs `body` and wraps any file error.
    static func ofFiles<Result: ~Copyable>(
        _ body: () throws(FileError) -> Result
    ) throws(StoreError) -> Result {
        do throws(FileError) { return try body() } catch { throw StoreError(error) }
    }

    /// Runs `body` and wraps any LMDB error.
    static func ofLMDB<Result: ~Copyable>(_ body: () throws(LMDBError) -> Result) throws(StoreError) -> Result {
        do throws(LMDBError) { return try body() } catch { throw StoreError(error) }
    }

    init(_ fault: StorageFault, path: String) { self.init(.damaged, path, "\(fault.what), at \(fault.location)") }

    /// ENOSPC, EDQUOT and EFBIG.
    private static let spaceCodes: [Int32] = [28, 122, 27]
    /// The errors of a read whose data the disk has lost: EIO, EBADMSG and EUCLEAN. Other errors do not prove
    /// corruption.
    private static let unreadableCodes: [Int32] = [5, 74, 117]
}

extension StoredValue {
    /// `verified`, for the write path.
    @_lifetime(immortal)
    func bytes() throws(StoreError) -> RawSpan {
        do throws(LMDBError) { return try verified() } catch { throw StoreError(error) }
    }
}

extension StorageFault {
    /// A failure of LMDB while a key was read.
    init(_ error: LMDBError, _ database: String, key: RawSpan) {
        self.init("\(error.operation): \(error.kind.text)", error.path, database, key: key)
    }

    /// A corrupt row; `what` describes the corruption.
    init(_ what: String, _ path: String, _ database: String, key: RawSpan) {
        self.init(what, at: "\(path), \(database), key \(key.hexadecimal)", remedy: StoreError.rebuildRemedy)
    }
}
