/// Asks something of a large value that is a property of a class. The compiler would copy the value first, retaining each of its
/// arrays, whenever the question is a function of another module.
@inlinable
@inline(__always)
package func inPlace<Value, Answer>(_ value: inout Value, _ ask: (inout Value) -> Answer) -> Answer {
    unsafe withUnsafeMutablePointer(to: &value) { unsafe ask(&$0.pointee) }
}
