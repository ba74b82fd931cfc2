/// A position in the replicated log. Its value is one proposal.
///
/// Slot 0 is "none": the first slot that can hold a proposal is 1.
@usableFromInline
package struct Slot: OrderedValue {
    @usableFromInline package var rawValue: UInt64

    @inlinable
    package init(rawValue: UInt64) { self.rawValue = rawValue }

    /// No slot. This value precedes the first slot.
    @inlinable
    package static var none: Slot { Slot(rawValue: 0) }

    /// The slot that follows this one.
    @inlinable
    package var next: Slot { Slot(rawValue: rawValue + 1) }

    /// The slot before this one, or `none` if this slot is `none`.
    @inlinable
    package var previous: Slot { Slot(rawValue: rawValue == 0 ? 0 : rawValue - 1) }
}
