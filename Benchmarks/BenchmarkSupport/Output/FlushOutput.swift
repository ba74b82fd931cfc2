internal import CBenchmark

/// Flushes standard output, which is buffered when it is a pipe. Returns false if any output so far was lost.
@discardableResult
package func flushOutput() -> Bool { benchmark_flush_output() == 0 }

/// Flushes standard output, and throws if any output so far was lost.
package func requireOutput() throws {
    guard flushOutput() else {
        throw BenchmarkError("cannot write the results to standard output; check its disk or pipe")
    }
}
