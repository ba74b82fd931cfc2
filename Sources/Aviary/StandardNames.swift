// Standard terms for API that was released under other names. Both spellings are supported, and neither is deprecated.

/// A session whose reads, writes and watch events are checked against ACLs. The same type as `GuestSession`.
public typealias ACLCheckedSession = GuestSession

extension StoreStatus {
    /// The storage and ACL problems among `conditions`, in one line. Empty if there are none. The same as `trouble`.
    public var healthWarning: String { trouble }
}

extension ClusterStatus {
    /// The approximate staleness of local reads, in milliseconds. The same as `unconfirmedMilliseconds`.
    public var stalenessMilliseconds: Int { unconfirmedMilliseconds }
}

extension ClusterConfiguration.TLSUse {
    /// Accepts connections with TLS or the secret, and connects to peers with the secret. The same as `answered`.
    public static var accepted: ClusterConfiguration.TLSUse { .answered }
}
