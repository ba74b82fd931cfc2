/// The staleness bound of an embedded replica, and the fences of enclosing locks.
package enum Safeguards {
    @TaskLocal package static var areSkipped = false

    /// Runs calls that have asked for stale data, or that the library makes correct in another way.
    nonisolated(nonsending) static func skipping<Value>(
        _ body: nonisolated(nonsending) () async throws(AviaryError) -> Value
    ) async throws(AviaryError) -> Value {
        try await $areSkipped.withValue(true) { () -> Result<Value, AviaryError> in
            do throws(AviaryError) { return .success(try await body()) } catch { return .failure(error) }
        }.get()
    }
}
