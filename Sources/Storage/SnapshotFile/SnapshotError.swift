package import PosixIO
package import SystemPackage

/// An error from writing or reading a snapshot, with the file, the offset, the field and the remedy.
package struct SnapshotError: Error, Equatable, Sendable, CustomStringConvertible {
    package enum Kind: Equatable, Sendable {
        /// The file does not begin with the snapshot magic.
        case notASnapshot
        /// The file is a snapshot or a transaction log of ZooKeeper.
        case ofZooKeeper
        /// The file is compressed with gzip.
        case compressed
        /// The file is an archive of tar.
        case tarArchive
        /// The file is HTML or JSON.
        case page
        /// It was written by a newer version of this software.
        case newerVersion(UInt32)
        /// The file ends too early, because it was never finished or was truncated.
        case truncated
        /// The file is corrupt.
        case damaged
        /// A row does not fit the format.
        case rowTooLarge
        /// Rows come in the wrong order, or twice.
        case rowOutOfOrder
        /// The caller cancelled the work, by returning false from its `afterBlock` callback.
        case cancelled
        case file(FileError)
    }

    package var kind: Kind
    package var path: FilePath
    /// The file offset, if the error has one.
    package var offset: UInt64?
    /// Which field or part, in words.
    package var field: String

    package init(_ kind: Kind, _ path: FilePath, offset: UInt64? = nil, field: String) {
        self.kind = kind
        self.path = path
        self.offset = offset
        self.field = field
    }

    init(_ error: FileError) {
        self.init(.file(error), error.path, offset: error.offset, field: error.operation.rawValue)
    }

    /// Whether the disk is full. The same call can succeed once space is available.
    package var isOutOfSpace: Bool {
        if case .file(let error) = kind { error.isOutOfSpace } else { false }
    }

    package var description: String {
        if case .file(let error) = kind { return error.description }
        let place = offset.map { " at offset \($0)" } ?? ""
        return "\(path)\(place): \(field): \(kind.text)"
    }
}

extension SnapshotError.Kind {
    /// The cause and the remedy.
    package var text: String {
        switch self {
        case .notASnapshot: "not an Aviary snapshot; check the path"
        case .compressed: "the file is compressed with gzip; unpack it first"
        case .tarArchive: "this is a tar archive; unpack it, and use the snapshot or the data directory in it"
        case .page: "this is HTML or JSON, such as the error page of a failed download; read it, and download again"
        case .ofZooKeeper:
            "this is a file of ZooKeeper; convert it, or the dataDir that holds it, with aviaryctl import-zookeeper, and use the new data directory"
        case .newerVersion(let version):
            """
            format version \(version) is newer than this binary supports (\(SnapshotFormat.version)); upgrade \
            Aviary
            """
        case .truncated: "the file is truncated; use an older snapshot, or copy it again"
        case .damaged: "the file is corrupt; use another snapshot, or copy it again"
        case .rowTooLarge: "larger than the format allows"
        case .rowOutOfOrder:
            "rows are not in ascending order; the file was edited, or its writer has a bug"
        case .cancelled: "cancelled"
        case .file(let error): error.description
        }
    }
}
