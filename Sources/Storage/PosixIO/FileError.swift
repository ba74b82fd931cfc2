package import SystemPackage

/// A failed file system call: the operation, the path, the offset and the error number.
package struct FileError: Error, Equatable, Sendable, CustomStringConvertible {
    package var operation: FileOperation
    package var path: FilePath
    /// The file offset, for calls that have one.
    package var offset: UInt64?
    package var errno: Errno

    package init(_ operation: FileOperation, _ path: FilePath, offset: UInt64? = nil, errno: Errno) {
        self.operation = operation
        self.path = path
        self.offset = offset
        self.errno = errno
    }

    /// Whether the disk is full, or a quota or file size limit was reached.
    package var isOutOfSpace: Bool {
        errno == .noSpace || errno == .diskQuotaExceeded || errno == .fileTooLarge
    }

    /// Whether the error is a transient lack of disk space, file descriptors or memory. All other errors are permanent.
    package var isTransient: Bool {
        isOutOfSpace || errno == .tooManyOpenFiles || errno == .tooManyOpenFilesInSystem || errno == .noMemory
    }

    /// Whether the disk has lost the data: EIO, EBADMSG or EUCLEAN. Other errors say nothing about the file's contents.
    package var provesCorruption: Bool { errno == .ioError || errno == .badMessage || errno.rawValue == 117 }

    package var description: String {
        let place = offset.map { " at offset \($0)" } ?? ""
        let advice = remedy.map { "; \($0)" } ?? ""
        return "cannot \(operation.rawValue) \(path)\(place): \(errno) (\(errno.rawValue))\(advice)"
    }

    /// The remedy, if the error number implies one.
    private var remedy: String? {
        switch errno {
        case .noSpace, .diskQuotaExceeded: "free space on this file system or enlarge it"
        case .permissionDenied, .notPermitted, .readOnlyFileSystem:
            "the directory and its files must be writable and owned by the user that runs this process"
        case .tooManySymbolicLinkLevels: "the file must not be a symbolic link"
        case .ioError: "the disk reports an error; check the kernel log and replace the disk"
        case .tooManyOpenFiles, .tooManyOpenFilesInSystem: "raise the open file limit"
        default: nil
        }
    }
}

/// The kinds of file system call, as used in errors, call recording and fault injection.
package enum FileOperation: String, Hashable, Sendable, CaseIterable {
    case open
    case create
    case read
    case write
    case sync
    case byteCount = "measure"
    case resize
    case allocate
    case createDirectory = "create directory"
    case list
    case rename
    case remove
    case exists = "look for"
    case syncDirectory = "sync directory"
    case lock
    case freeByteCount = "measure the free space of"
}

/// Why a directory could not be locked.
package enum DirectoryLockError: Error, Equatable, Sendable, CustomStringConvertible {
    /// The directory is already locked. `owner` is the holder that the lock file names, if any.
    case inUse(directory: FilePath, owner: String?)
    case failed(FileError)

    package var description: String {
        switch self {
        case .inUse(let directory, let owner):
            if owner == RealDirectoryLock.ownName {
                return "\(directory) is in use by this process: close the open instance, or use another directory"
            }
            let who = owner.map { "by \($0)" } ?? "by another process"
            return "\(directory) is in use \(who): stop that process, or use another directory"
        case .failed(let error):
            return error.description
        }
    }
}
