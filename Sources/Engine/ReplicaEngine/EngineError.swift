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

    package init(_ kind: Kind, _ description: String) {
        self.kind = kind
        self.description = description
    }
}
