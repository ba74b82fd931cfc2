public import FoundationEssentials

/// The error that the library throws. It has a code for programs and a message for people.
public struct AviaryError: Error, Hashable, Sendable, CustomStringConvertible {
    /// The kind of error. Later versions may add codes, so a `switch` over it needs a `default` case.
    public struct Code: Hashable, Sendable, CustomStringConvertible {
        private enum Value: String, Hashable, Sendable {
            case noNode, nodeExists, notEmpty, badVersion, noChildrenForEphemerals, notAuthorized, invalidAccess
            case viewExpired, unsupported, conflict
            case badArguments, sessionExpired, tooLarge, closed, stopped, diskFull, directoryInUse, newerVersion
            case directoryNotUsable, damaged, system, transactionAborted, overflow, notReady
            case positionTooOld, feedDisabled
            case outcomeUnknown, timedOut, cancelled
        }

        private var value: Value

        private init(_ value: Value) { self.value = value }

        /// The name of the code, such as `noNode`.
        public var description: String { value.rawValue }

        /// The znode or its parent does not exist.
        public static let noNode = Code(.noNode)
        /// A znode already exists at the path.
        public static let nodeExists = Code(.nodeExists)
        /// The znode has children.
        public static let notEmpty = Code(.notEmpty)
        /// The znode's version does not match the expected version.
        public static let badVersion = Code(.badVersion)
        /// An ephemeral znode cannot have children.
        public static let noChildrenForEphemerals = Code(.noChildrenForEphemerals)
        /// The znode's ACL does not allow the operation, or authentication failed.
        public static let notAuthorized = Code(.notAuthorized)
        /// The given ACL is invalid.
        public static let invalidAccess = Code(.invalidAccess)
        /// An argument is invalid. The message identifies it.
        public static let badArguments = Code(.badArguments)
        /// The session has ended and its ephemeral znodes are deleted. The operation was not applied.
        public static let sessionExpired = Code(.sessionExpired)
        /// The data or request exceeds a size limit. The message gives the limit.
        public static let tooLarge = Code(.tooLarge)
        /// The store was closed by this program.
        public static let closed = Code(.closed)
        /// The store has stopped permanently, for the reason in the message. The write may or may not have been
        /// applied.
        public static let stopped = Code(.stopped)
        /// The disk is full, or cannot be written for the reason in the message. The write was not applied. Writes
        /// succeed again once the cause is removed.
        public static let diskFull = Code(.diskFull)
        /// The directory is already open, in this process or another.
        public static let directoryInUse = Code(.directoryInUse)
        /// The directory was written by a newer version of Aviary, or the collection by a newer version of the program.
        public static let newerVersion = Code(.newerVersion)
        /// The directory cannot be read or written.
        public static let directoryNotUsable = Code(.directoryNotUsable)
        /// Data on disk is corrupt. The message gives the file, the position and the repair tool.
        public static let damaged = Code(.damaged)
        /// The operation was not applied, because another operation in the same transaction failed.
        public static let transactionAborted = Code(.transactionAborted)
        /// A watch lost events, because its buffer overflowed or a connection was lost. Read the watched znodes again.
        public static let overflow = Code(.overflow)
        /// The changes after a change feed's position are no longer retained, or the position is from another history.
        /// Load the current state, and follow from there.
        public static let positionTooOld = Code(.positionTooOld)
        /// The store or server records no change feed.
        public static let feedDisabled = Code(.feedDisabled)
        /// The read view has ended, for the reason in the message. Open a new view and read again.
        public static let viewExpired = Code(.viewExpired)
        /// A transaction has conflicted more often than its retry limit allows, and wrote nothing.
        public static let conflict = Code(.conflict)
        /// The server lacks the protocol extension that the call needs.
        public static let unsupported = Code(.unsupported)
        /// The cluster did not become available in time. The message gives the cause.
        public static let notReady = Code(.notReady)
        /// The write may or may not be applied, now or later. Check before you retry.
        ///
        /// This happens if no result has arrived when the call times out or is cancelled, when the store closes without
        /// a quorum, when the replica installs a snapshot from a peer, or when a client loses its connection.
        public static let outcomeUnknown = Code(.outcomeUnknown)
        /// The call timed out and was not applied. See `CoordinationStore.withTimeout`.
        public static let timedOut = Code(.timedOut)
        /// The task was cancelled, and the call was not applied.
        public static let cancelled = Code(.cancelled)
        /// An unexpected failure. The message has the details.
        public static let system = Code(.system)
    }

    /// The kind of error, for use in program logic.
    public var code: Code

    /// A description of the failure, its cause and the remedy.
    public var message: String

    /// Creates an error with a code and a message.
    public init(_ code: Code, _ message: String) {
        self.code = code
        self.message = message
    }

    /// The code and the message.
    public var description: String { "\(code): \(message)" }
}

extension AviaryError.Code {
    /// Lets a `catch` clause match a code when the error's static type is `any Error`:
    ///
    /// ```swift
    /// do { try await store.transaction { ... } } catch AviaryError.Code.badVersion { ... }
    /// ```
    ///
    /// If the error's static type is `AviaryError`, write `do throws(any Error)`. In release builds, the Swift 6.3
    /// compiler crashes with signal 11 on a conditional `catch` of a typed error inside a loop.
    public static func ~= (code: AviaryError.Code, error: any Error) -> Bool { (error as? AviaryError)?.code == code }
}

extension AviaryError: LocalizedError {
    /// The message, without the code.
    public var errorDescription: String? { message }
}
