/// Runs a query on a large value that is a property of a class, without copying the value. Otherwise the compiler
/// copies the value, retaining each of its arrays, whenever the query is a function of another module.
@inlinable
@inline(__always)
package func inPlace<Value, Answer>(_ value: inout Value, _ ask: (inout Value) -> Answer) -> Answer {
    unsafe withUnsafeMutablePointer(to: &value) { unsafe ask(&$0.pointee) }
}

/// A marker property that forces the compiler to pass the containing struct by address. Without it, a mutating method
/// of a large struct copies the whole struct for each call of a non-mutating method.
package struct NeverLoaded: Hashable, Sendable {
    /// An unused property of existential type. Swift always passes a struct that contains one by address.
    private let nothing: (any Sendable)? = nil

    package init() {}

    package static func == (_: Self, _: Self) -> Bool { true }
    package func hash(into hasher: inout Hasher) {}
}
