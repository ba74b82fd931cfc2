package import CoreTypes

/// Whose log it is; every segment carries it.
package struct LogIdentity: Hashable, Sendable {
    package var clusterID: ClusterID
    package var incarnation: Incarnation

    package init(clusterID: ClusterID, incarnation: Incarnation) {
        self.clusterID = clusterID
        self.incarnation = incarnation
    }

    /// Draws a new cluster and a new incarnation.
    package init(using generator: inout some RandomNumberGenerator) {
        clusterID = ClusterID(Identifier128(using: &generator))
        incarnation = Incarnation(Identifier128(using: &generator))
    }
}

/// A snapshot that was installed: everything up to its slot comes from there and not from the log.
package struct LogBase: Hashable, Sendable {
    package var slot: Slot
    /// What the layer above wants to know of it: its name, digest, zxid.
    package var description: [UInt8]

    package init(slot: Slot, description: [UInt8]) {
        self.slot = slot
        self.description = description
    }
}

/// The number of a record in this life of the log, from 1. What is durable is a prefix of it.
@usableFromInline
package struct LogSequence: RawRepresentable, Hashable, Comparable, Sendable {
    @usableFromInline package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// Before the first record.
    @inlinable
    package static var none: LogSequence { LogSequence(rawValue: 0) }

    @inlinable
    package static func < (left: LogSequence, right: LogSequence) -> Bool { left.rawValue < right.rawValue }

    // Written out, as for `Slot`.
    @inlinable
    package static func == (left: LogSequence, right: LogSequence) -> Bool { left.rawValue == right.rawValue }

    @inlinable
    package static func <= (left: LogSequence, right: LogSequence) -> Bool { left.rawValue <= right.rawValue }

    @inlinable
    package static func >= (left: LogSequence, right: LogSequence) -> Bool { left.rawValue >= right.rawValue }
}
