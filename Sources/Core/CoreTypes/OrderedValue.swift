/// A number with a type of its own, such as a slot or a zxid.
@usableFromInline
package protocol OrderedValue: RawRepresentable, Hashable, Comparable, Sendable where RawValue: Comparable {}

// The comparisons are written out, because the synthesized and default ones are not inlined across modules.
// `@_transparent` specializes them in debug builds too.
extension OrderedValue {
    @usableFromInline @_transparent
    package static func == (left: Self, right: Self) -> Bool { left.rawValue == right.rawValue }

    @usableFromInline @_transparent
    package static func < (left: Self, right: Self) -> Bool { left.rawValue < right.rawValue }

    @usableFromInline @_transparent
    package static func > (left: Self, right: Self) -> Bool { left.rawValue > right.rawValue }

    @usableFromInline @_transparent
    package static func <= (left: Self, right: Self) -> Bool { left.rawValue <= right.rawValue }

    @usableFromInline @_transparent
    package static func >= (left: Self, right: Self) -> Bool { left.rawValue >= right.rawValue }
}
