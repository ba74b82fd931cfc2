package import CoreTypes

/// The owner of a znode, which determines its lifetime, in ZooKeeper's encoding of `ephemeralOwner`.
///
/// - 0: a persistent znode.
/// - A session ID: an ephemeral znode of that session.
/// - `0x8000_0000_0000_0000`: a container.
/// - `0xFF` in the top byte, two zero bytes, then 40 bits of milliseconds: a TTL znode.
///
/// A session ID must therefore never have one of the last two forms. Source: `EphemeralType`.
package struct ZnodeOwner: RawRepresentable, Hashable, Sendable {
    package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// A persistent znode.
    @inlinable
    package static var none: ZnodeOwner { ZnodeOwner(rawValue: 0) }

    /// A container: it may be reaped when its last child is gone.
    @inlinable
    package static var container: ZnodeOwner { ZnodeOwner(rawValue: 0x8000_0000_0000_0000) }

    private static let extendedMask: UInt64 = 0xFF00_0000_0000_0000

    /// An ephemeral of a session.
    @inlinable
    package init(_ session: SessionID) { self.init(rawValue: session.rawValue) }

    /// A TTL znode. Returns nil unless the TTL is between 1 and `Limits.ttlMillisecondsMax`.
    package init?(ttlMilliseconds: Int64) {
        guard ttlMilliseconds > 0, ttlMilliseconds <= Limits.ttlMillisecondsMax else { return nil }
        self.init(rawValue: ZnodeOwner.extendedMask | UInt64(ttlMilliseconds))
    }

    @inlinable
    package var isContainer: Bool { rawValue == 0x8000_0000_0000_0000 }

    /// Whether the znode has a TTL.
    @inlinable
    package var isTTL: Bool { rawValue >= 0xFF00_0000_0000_0000 }

    @inlinable
    package var isEphemeral: Bool { rawValue != 0 && !isContainer && !isTTL }

    /// Whether the reaper may delete the znode.
    @inlinable
    package var isReapable: Bool { isContainer || isTTL }

    /// The TTL, or nil for other kinds of znode.
    package var ttlMilliseconds: Int64? { isTTL ? Int64(rawValue & 0xFF_FFFF_FFFF) : nil }

    /// The session that owns an ephemeral; `none` for the other kinds.
    @inlinable
    package var session: SessionID { isEphemeral ? SessionID(rawValue: rawValue) : .none }

    /// Whether `session` is a valid session ID. It must not be mistaken for another kind of owner.
    @inlinable
    package static func allows(_ session: SessionID) -> Bool { ZnodeOwner(session).isEphemeral }
}
