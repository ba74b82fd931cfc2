/// A small seeded random number generator. A seed gives the same sequence on every machine and in every version.
///
/// For tests, simulation and jitter; never for secrets. Source: Steele, Lea, Flood, *Fast Splittable Pseudorandom
/// Number Generators* (OOPSLA 2014), figure 14.
@usableFromInline
package struct SplitMix64: RandomNumberGenerator, Hashable, Sendable {
    @usableFromInline var state: UInt64

    @inlinable
    package init(seed: UInt64) { state = seed }

    @inlinable
    package mutating func next() -> UInt64 {
        defer { state &+= 0x9E37_79B9_7F4A_7C15 }
        return mixedBits(state)
    }
}
