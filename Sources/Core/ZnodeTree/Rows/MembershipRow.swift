package import CoreTypes
internal import ZooKeeperWire

/// The newest membership and its predecessor, each with the first slot that it governs. The row is replicated state.
/// The tree interprets only the slots, not the memberships. The row does not exist before the first membership change.
///
/// Invariant: `previousFirstSlot` is below `firstSlot`.
package struct MembershipRow: Equatable, Sendable {
    package var previousFirstSlot: Slot
    package var previous: [UInt8]
    /// The slot at which `newest` takes effect. It may be later than the applied slot.
    package var firstSlot: Slot
    package var newest: [UInt8]
}

extension MembershipRow {
    /// Appends the encoded row, without the checksum that precedes it in the store.
    func encode(into builder: ByteBuilder) {
        builder.append(littleEndian: previousFirstSlot.rawValue)
        builder.append(littleEndian: firstSlot.rawValue)
        builder.append(littleEndian: UInt32(previous.count))
        builder.append(littleEndian: UInt32(newest.count))
        unsafe builder.append(previous.span.bytes)
        unsafe builder.append(newest.span.bytes)
    }

    /// Decodes the payload of a row. Returns nil if it is malformed.
    init?(payload: RawSpan) {
        var reader = ByteReader(payload)
        do throws(ByteReader.EndOfBytes) {
            previousFirstSlot = Slot(rawValue: try reader.integer())
            firstSlot = Slot(rawValue: try reader.integer())
            let previousCount = Int(try reader.integer(UInt32.self))
            let newestCount = Int(try reader.integer(UInt32.self))
            previous = [UInt8](copying: try reader.bytes(previousCount))
            newest = [UInt8](copying: try reader.bytes(newestCount))
        } catch {
            return nil
        }
        guard reader.remaining == 0, previousFirstSlot < firstSlot else { return nil }
    }
}
