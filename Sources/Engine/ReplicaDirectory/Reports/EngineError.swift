package import DurableLog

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
        isAccessFailure = !isDiskError && [.directoryInUse, .directoryNotUsable, .diskFull].contains(kind)
    }

    /// Returns the result of `body`, or nil if the data that it reads is corrupt. Rethrows an access failure.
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
