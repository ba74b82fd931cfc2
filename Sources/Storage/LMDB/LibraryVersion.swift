internal import CLMDB

/// A release of the LMDB library.
package struct LibraryVersion: Equatable, Sendable, CustomStringConvertible {
    private let major: Int32
    private let minor: Int32
    private let patch: Int32

    package init(_ major: Int32, _ minor: Int32, _ patch: Int32) {
        (self.major, self.minor, self.patch) = (major, minor, patch)
    }

    /// The library that this process has loaded, which can differ from the header it was compiled with.
    package static let linked: LibraryVersion = {
        var (major, minor, patch): (Int32, Int32, Int32) = (0, 0, 0)
        _ = unsafe mdb_version(&major, &minor, &patch)
        return LibraryVersion(major, minor, patch)
    }()

    /// The file format that this release writes; nil if the release is not supported.
    package var fileFormat: FileFormat? {
        switch (major, minor, patch) {
        // Development versions of 1.0 were numbered from 0.9.80 on, and changed the format more than once.
        case (0, 9, ..<80): .lmdb09
        case (1, 0, _): .lmdb10
        default: nil
        }
    }

    package var description: String { "\(major).\(minor).\(patch)" }
}

/// A format of LMDB's data file. The raw value is the version number in the file's meta pages.
package enum FileFormat: UInt32, CaseIterable, Sendable, CustomStringConvertible {
    case lmdb09 = 1
    case lmdb10 = 3

    /// The format of the linked library.
    ///
    /// - Parameter path: the data file, for the error message.
    package static func linked(for path: String) throws(LMDBError) -> FileFormat {
        guard let format = LibraryVersion.linked.fileFormat else {
            throw LMDBError(.unsupportedLibrary(.linked), "open", path: path)
        }
        return format
    }

    /// Bytes at the start of every page. LMDB 1.0 added the ID of the transaction that wrote the page.
    package var pageHeaderByteCount: Int { self == .lmdb09 ? 16 : 24 }

    package var description: String { self == .lmdb09 ? "LMDB 0.9" : "LMDB 1.0" }
}
