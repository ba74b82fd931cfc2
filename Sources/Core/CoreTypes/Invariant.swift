/// Stops the process if an invariant is violated, in every build configuration, because continuing could corrupt data
/// on disk.
///
/// Unlike `precondition`, this function also prints its message in optimised builds.
///
/// - Complexity: O(1). Use `assert` for more expensive conditions.
@inlinable
@inline(__always)
package func invariant(
    _ condition: Bool, _ message: @autoclosure () -> String, file: StaticString = #fileID, line: UInt = #line
) {
    if !condition { invariantBroken(message(), file, line) }
}

/// Prints the violated invariant and stops the process.
@usableFromInline
@inline(never)
package func invariantBroken(_ message: String, _ file: StaticString, _ line: UInt) -> Never {
    fatalError("invariant broken: \(message)", file: file, line: line)
}
