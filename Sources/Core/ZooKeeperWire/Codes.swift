/// The error code of a reply. Every integer is a valid value. Source: `KeeperException.Code`.
@usableFromInline
package struct ErrorCode: RawRepresentable, Hashable, Sendable {
    @usableFromInline package var rawValue: Int32

    /// Implemented by hand, because the compiler-synthesised `==` is not inlined across modules: each case of a
    /// `switch` on an error code would cost a function call.
    @inlinable
    package static func == (left: ErrorCode, right: ErrorCode) -> Bool { left.rawValue == right.rawValue }

    @inlinable
    package init(rawValue: Int32) { self.rawValue = rawValue }

    @inlinable package static var ok: ErrorCode { ErrorCode(rawValue: 0) }
    @inlinable package static var systemError: ErrorCode { ErrorCode(rawValue: -1) }
    /// In a failed multi, also the result of each operation after the one that failed.
    @inlinable package static var runtimeInconsistency: ErrorCode { ErrorCode(rawValue: -2) }
    @inlinable package static var dataInconsistency: ErrorCode { ErrorCode(rawValue: -3) }
    @inlinable package static var connectionLoss: ErrorCode { ErrorCode(rawValue: -4) }
    @inlinable package static var marshallingError: ErrorCode { ErrorCode(rawValue: -5) }
    @inlinable package static var unimplemented: ErrorCode { ErrorCode(rawValue: -6) }
    @inlinable package static var operationTimeout: ErrorCode { ErrorCode(rawValue: -7) }
    @inlinable package static var badArguments: ErrorCode { ErrorCode(rawValue: -8) }
    @inlinable package static var unknownSession: ErrorCode { ErrorCode(rawValue: -12) }
    @inlinable package static var newConfigNoQuorum: ErrorCode { ErrorCode(rawValue: -13) }
    @inlinable package static var reconfigInProgress: ErrorCode { ErrorCode(rawValue: -14) }
    @inlinable package static var apiError: ErrorCode { ErrorCode(rawValue: -100) }
    @inlinable package static var noNode: ErrorCode { ErrorCode(rawValue: -101) }
    @inlinable package static var noAuth: ErrorCode { ErrorCode(rawValue: -102) }
    @inlinable package static var badVersion: ErrorCode { ErrorCode(rawValue: -103) }
    @inlinable package static var noChildrenForEphemerals: ErrorCode { ErrorCode(rawValue: -108) }
    @inlinable package static var nodeExists: ErrorCode { ErrorCode(rawValue: -110) }
    @inlinable package static var notEmpty: ErrorCode { ErrorCode(rawValue: -111) }
    @inlinable package static var sessionExpired: ErrorCode { ErrorCode(rawValue: -112) }
    @inlinable package static var invalidCallback: ErrorCode { ErrorCode(rawValue: -113) }
    @inlinable package static var invalidACL: ErrorCode { ErrorCode(rawValue: -114) }
    @inlinable package static var authFailed: ErrorCode { ErrorCode(rawValue: -115) }
    @inlinable package static var sessionMoved: ErrorCode { ErrorCode(rawValue: -118) }
    @inlinable package static var notReadOnly: ErrorCode { ErrorCode(rawValue: -119) }
    @inlinable package static var ephemeralOnLocalSession: ErrorCode { ErrorCode(rawValue: -120) }
    @inlinable package static var noWatcher: ErrorCode { ErrorCode(rawValue: -121) }
    @inlinable package static var requestTimeout: ErrorCode { ErrorCode(rawValue: -122) }
    @inlinable package static var reconfigDisabled: ErrorCode { ErrorCode(rawValue: -123) }
    @inlinable package static var sessionClosedRequireSASLAuth: ErrorCode { ErrorCode(rawValue: -124) }
    @inlinable package static var quotaExceeded: ErrorCode { ErrorCode(rawValue: -125) }
    /// The server is over its limits; the request was not executed.
    @inlinable package static var throttledOperation: ErrorCode { ErrorCode(rawValue: -127) }
}

/// The flags of a create request. Source: `CreateMode`.
package enum CreateMode: Int32, Sendable, CaseIterable {
    case persistent = 0
    case ephemeral = 1
    case persistentSequential = 2
    case ephemeralSequential = 3
    case container = 4
    case persistentWithTTL = 5
    case persistentSequentialWithTTL = 6

    @inlinable
    package var isEphemeral: Bool { self == .ephemeral || self == .ephemeralSequential }

    @inlinable
    package var isSequential: Bool {
        self == .persistentSequential || self == .ephemeralSequential || self == .persistentSequentialWithTTL
    }

    @inlinable
    package var isContainer: Bool { self == .container }

    @inlinable
    package var hasTTL: Bool { self == .persistentWithTTL || self == .persistentSequentialWithTTL }
}

/// Which kind of watch addWatch sets. Source: `AddWatchMode`.
package enum AddWatchMode: Int32, Sendable {
    case persistent = 0
    case persistentRecursive = 1
}

/// The type of a watch event. Source: `Watcher.Event.EventType`.
package enum WatchEventType: Int32, Sendable {
    case none = -1
    case nodeCreated = 1
    case nodeDeleted = 2
    case nodeDataChanged = 3
    case nodeChildrenChanged = 4
    /// Client libraries generate types 5 to 7 locally. A server never sends them.
    case dataWatchRemoved = 5
    case childWatchRemoved = 6
    case persistentWatchRemoved = 7
}

/// The kind of watch that checkWatches and removeWatches refer to. Source: `Watcher.WatcherType`.
package enum WatcherType: Int32, Sendable {
    case children = 1
    case data = 2
    case any = 3
    case persistent = 4
    case persistentRecursive = 5
}

/// The state of the connection as a watch event carries it; a server only ever sends `syncConnected`.
///
/// Source: `Watcher.Event.KeeperState`.
package enum KeeperState: Int32, Sendable {
    case unknown = -1
    case disconnected = 0
    case noSyncConnected = 1
    case syncConnected = 3
    case authFailed = 4
    case connectedReadOnly = 5
    case saslAuthenticated = 6
    case closed = 7
    case expired = -112
}

/// The permissions that an ACL entry grants. Source: `ZooDefs.Perms`.
package struct Permissions: OptionSet, Hashable, Sendable {
    package var rawValue: Int32

    @inlinable
    package init(rawValue: Int32) { self.rawValue = rawValue }

    @inlinable package static var read: Permissions { Permissions(rawValue: 1) }
    @inlinable package static var write: Permissions { Permissions(rawValue: 2) }
    @inlinable package static var create: Permissions { Permissions(rawValue: 4) }
    @inlinable package static var delete: Permissions { Permissions(rawValue: 8) }
    @inlinable package static var admin: Permissions { Permissions(rawValue: 16) }
    @inlinable package static var all: Permissions { Permissions(rawValue: 31) }
}

/// Reserved xids. Source: `ClientCnxn`.
package enum SpecialXid {
    /// The xid in the header of a watch event.
    package static let notification: Int32 = -1
    /// The xid of a ping and of its reply.
    package static let ping: Int32 = -2
    /// The xid that clients use for auth packets. The server also accepts any other xid.
    package static let auth: Int32 = -4
    /// The xid that clients use for setWatches and setWatches2.
    package static let setWatches: Int32 = -8
}
