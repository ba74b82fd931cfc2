package import CoreTypes

/// The cluster and incarnation that own a log. Every segment header carries them.
package struct LogIdentity: Hashable, Sendable {
    package var clusterID: ClusterID
    package var incarnation: Incarnation

    package init(clusterID: ClusterID, incarnation: Incarnation) {
        self.clusterID = clusterID
        self.incarnation = incarnation
    }

    /// Generates a random cluster ID and incarnation.
    package init(using generator: inout some RandomNumberGenerator) {
        clusterID = ClusterID(Identifier128(using: &generator))
        incarnation = Incarnation(Identifier128(using: &generator))
    }
}

/// An installed snapshot. The state up to its slot comes from the snapshot instead of the log.
package struct LogBase: Hashable, Sendable {
    package var slot: Slot
    /// Opaque bytes in which the engine describes the snapshot: its name, digest and zxid.
    package var description: [UInt8]

    package init(slot: Slot, description: [UInt8]) {
        self.slot = slot
        self.description = description
    }
}

/// The sequence number of a record, counted from 1 since the log was opened. Records become durable in this order.
@usableFromInline
package struct LogSequence: RawRepresentable, Hashable, Comparable, Sendable {
    @usableFromInline package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// The sequence number that precedes the first record.
    @inlinable
    package static var none: LogSequence { LogSequence(rawValue: 0) }

    @inlinable
    package static func < (left: LogSequence, right: LogSequence) -> Bool { left.rawValue < right.rawValue }

    // The comparison operators are written out, because the synthesized and default ones are not inlined across
    // modules.
    @inlinable
    package static func == (left: LogSequence, right: LogSequence) -> Bool { left.rawValue == right.rawValue }

    @inlinable
    package static func <= (left: LogSequence, right: LogSequence) -> Bool { left.rawValue <= right.rawValue }

    @inlinable
    package static func >= (left: LogSequence, right: LogSequence) -> Bool { left.rawValue >= right.rawValue }
}
