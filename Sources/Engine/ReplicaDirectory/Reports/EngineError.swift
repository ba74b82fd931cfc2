package import DurableLog
package import PosixIO
package import SnapshotFile
package import ZnodeStore

/// An error from opening the engine or submitting a command. The description gives the failure, its location and the
/// remedy.
package struct EngineError: Error, CustomStringConvertible, Sendable, Equatable {
    /// The category of the error, which determines the server's exit code.
    package enum Kind: Sendable, Equatable {
        /// Another process has locked the directory.
        case directoryInUse
        /// A newer version of Aviary wrote the directory.
        case newerVersion
        /// The directory cannot be read or written.
        case directoryNotUsable
        /// The configuration contradicts the directory, so a retry cannot succeed.
        case misconfigured
        /// The data on disk is corrupt or inconsistent.
        case damaged
        /// The store is corrupt, missing, or older than the start of the log. Startup tries to rebuild it before
        /// reporting this.
        case damagedStore
        /// The disk has no free space.
        case diskFull
        /// The engine has stopped permanently.
        case stopped
    }

    package var kind: Kind
    package var description: String
    /// Whether a permission, a lock or a resource was missing. Such an error says nothing about the data, so a tool must
    /// stop instead of reporting corruption or continuing without the file.
    package var isAccessFailure: Bool

    /// - Parameter isDiskError: the disk reported that it has lost the data.
    package init(_ kind: Kind, _ description: String, isDiskError: Bool = false) {
        self.kind = kind
        self.description = description
        isAccessFailure =
            !isDiskError && [.directoryInUse, .directoryNotUsable, .misconfigured, .diskFull].contains(kind)
    }

    package init(_ kind: Kind, _ description: String, isAccessFailure: Bool) {
        self.kind = kind
        self.description = description
        self.isAccessFailure = isAccessFailure
    }

    /// Returns the result of `body`, or nil if the data that it reads is unusable. Rethrows an access failure.
    package static func unlessCorrupt<Value>(_ body: () throws(EngineError) -> Value) throws(EngineError) -> Value? {
        do throws(EngineError) {
            return try body()
        } catch {
            if error.isAccessFailure { throw error }
            return nil
        }
    }
}

extension EngineError {
    /// Wraps a file system error. The description gives `purpose`, then the file, operation and cause.
    package init(file error: FileError, purpose: String) {
        let kind: Kind = error.isOutOfSpace ? .diskFull : .directoryNotUsable
        self.init(kind, "\(purpose): \(error)", isDiskError: error.provesCorruption)
    }

    /// Wraps an error from reading a snapshot.
    package init(snapshot error: SnapshotError) {
        let kind: Kind =
            switch error.kind {
            case .file: .directoryNotUsable
            case .newerVersion: .newerVersion
            default: .damaged
            }
        let isDiskError = if case .file(let cause) = error.kind { cause.provesCorruption } else { false }
        self.init(kind, error.description, isDiskError: isDiskError)
    }

    /// Wraps an error from the store.
    package init(store error: StoreError) {
        let kind: Kind =
            switch error.kind {
            case .outOfSpace: .diskFull
            case .newerVersion: .newerVersion
            case .mapFull, .failed, .ioError, .cancelled, .unsupportedLibrary:
                .directoryNotUsable
            default: .damagedStore
            }
        self.init(kind, error.description, isDiskError: error.kind == .ioError)
    }

    /// Wraps an error from the transaction log.
    package init(log error: LogError) {
        switch error {
        case .file(let cause): self.init(file: cause, purpose: "cannot open the transaction log")
        case .newerVersion: self.init(.newerVersion, error.description)
        case .options: self.init(.directoryNotUsable, error.description)
        case .missing, .identityMismatch, .damaged, .missingSegment: self.init(.damaged, error.description)
        case .missingSlots: self.init(.damagedStore, error.description)
        }
    }
}

extension EngineError {
    /// Runs file operations, and converts their error.
    package static func ofFiles<Result>(_ purpose: String, _ body: () throws(FileError) -> Result) throws(EngineError)
        -> Result
    {
        do throws(FileError) {
            return try body()
        } catch {
            throw EngineError(file: error, purpose: purpose)
        }
    }

    /// Runs `body`, and converts its `SnapshotError`.
    package static func ofSnapshots<Result>(_ body: () throws(SnapshotError) -> Result) throws(EngineError) -> Result {
        do throws(SnapshotError) {
            return try body()
        } catch {
            throw EngineError(snapshot: error)
        }
    }

    /// Runs `body`, and converts its `StoreError`.
    package static func ofStore<Result>(_ body: () throws(StoreError) -> Result) throws(EngineError) -> Result {
        do throws(StoreError) {
            return try body()
        } catch {
            throw EngineError(store: error)
        }
    }

    /// Runs `body`, and converts its `LogError`.
    package static func ofLog<Result>(_ body: () throws(LogError) -> Result) throws(EngineError) -> Result {
        do throws(LogError) {
            return try body()
        } catch {
            throw EngineError(log: error)
        }
    }
}
