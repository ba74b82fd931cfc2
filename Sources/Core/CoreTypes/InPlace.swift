/// Asks something of a large value that is a property of a class. The compiler would copy the value first, retaining each of its
/// arrays, whenever the question is a function of another module.
@inlinable
@inline(__always)
package func inPlace<Value, Answer>(_ value: inout Value, _ ask: (inout Value) -> Answer) -> Answer {
    unsafe withUnsafeMutablePointer(to: &value) { unsafe ask(&$0.pointee) }
}

/// As a property of a large struct, keeps the compiler from loading that as a whole: a mutating method would otherwise copy all of it
/// for each call of a method that is not.
package struct NeverLoaded: Hashable, Sendable {
    /// Whatever holds an existential is passed by its address.
    private let nothing: (any Sendable)? = nil

    package init() {}

    package static func == (_: Self, _: Self) -> Bool { true }
    package func hash(into hasher: inout Hasher) {}
}
