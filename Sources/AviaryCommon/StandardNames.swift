// Standard terms for API that was released under other names. Both spellings are supported, and neither is deprecated.

extension CoordinationStore {
    /// Whether reads can be stale, that is, can miss a recent write made through another replica. The same as
    /// `readsMayBeOld`, which is the name that a conforming type implements.
    public var readsMayBeStale: Bool { readsMayBeOld }

    /// Returns the ACL of a znode. The same as `access(of:)`.
    public func acl(of path: String) async throws(AviaryError) -> [AccessRule] { try await access(of: path) }

    /// Sets the ACL of a znode if its ACL version matches. A nil `version` matches any version. The same as `setAccess`.
    @discardableResult
    public func setACL(
        _ path: String, _ acl: [AccessRule], version: Int32? = nil
    ) async throws(AviaryError) -> NodeStat {
        try await setAccess(path, acl, version: version)
    }
}

extension ZnodeLock.Holding {
    /// The fencing token, which is higher than that of every earlier holder. The same as `fencingNumber`.
    public var fencingToken: Int64 { fencingNumber }
}

extension ZnodeQueue.Job {
    /// The fencing token, which is higher than that of every earlier claim of this job. The same as `fencingNumber`.
    public var fencingToken: Int64 { fencingNumber }
}

extension NodeStat {
    /// The number of changes to the ACL (`aversion`). The same as `accessVersion`.
    public var aclVersion: Int32 {
        get { accessVersion }
        set { accessVersion = newValue }
    }
}

extension NodeMode {
    /// A TTL znode. The same as `timeToLive(milliseconds:)`.
    public static func ttl(milliseconds: Int64) -> NodeMode { .timeToLive(milliseconds: milliseconds) }

    /// A TTL znode whose name ends in a sequence number. The same as `timeToLiveSequential(milliseconds:)`.
    public static func ttlSequential(milliseconds: Int64) -> NodeMode {
        .timeToLiveSequential(milliseconds: milliseconds)
    }
}

extension AviaryError.Code {
    /// Data on disk is corrupt. The same code as `damaged`, which is also its `description`.
    public static let corrupt = AviaryError.Code.damaged

    /// The given ACL is invalid. The same code as `invalidAccess`, which is also its `description`.
    public static let invalidACL = AviaryError.Code.invalidAccess
}
