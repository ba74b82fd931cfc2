internal import CoreTypes
internal import PosixIO

/// The payload of the record that starts each segment. It repeats the membership and the base, which group headers do
/// not hold, so that older segments can be removed. Layout:
///
/// u64 lowest, u64 highest slot of the segment before | u32 membership byte count | membership
/// | u64 base slot (0: no base) | u32 description byte count | description
struct StateRecord: Equatable, Sendable {
    /// The slot range of the previous segment's proposals. The lowest exceeds the highest if it has none.
    var previousLowestSlot: Slot
    var previousHighestSlot: Slot
    var membership: [UInt8]
    var base: LogBase?

    func encode(into builder: ByteBuilder) {
        builder.append(littleEndian: previousLowestSlot.rawValue)
        builder.append(littleEndian: previousHighestSlot.rawValue)
        builder.append(littleEndian: UInt32(membership.count))
        builder.append(unsafe membership.span.bytes)
        builder.append(littleEndian: base?.slot.rawValue ?? 0)
        let description = base?.description ?? []
        builder.append(littleEndian: UInt32(description.count))
        builder.append(unsafe description.span.bytes)
    }
}

extension StateRecord {
    /// Decodes a state record from untrusted bytes. Returns nil if they are malformed.
    init?(decoding bytes: RawSpan) {
        var reader = ByteReader(bytes)
        do throws(ByteReader.EndOfBytes) {
            previousLowestSlot = Slot(rawValue: try reader.integer())
            previousHighestSlot = Slot(rawValue: try reader.integer())
            let membershipCount: UInt32 = try reader.integer()
            membership = [UInt8](copying: try reader.bytes(Int(membershipCount)))
            let slot: UInt64 = try reader.integer()
            let descriptionCount: UInt32 = try reader.integer()
            let description = [UInt8](copying: try reader.bytes(Int(descriptionCount)))
            base = slot == 0 ? nil : LogBase(slot: Slot(rawValue: slot), description: description)
        } catch {
            return nil
        }
        guard reader.remaining == 0 else { return nil }
    }
}
