internal import CBenchmark

/// Flushes standard output, which is buffered when it is a pipe. Returns false if any output so far was lost.
@discardableResult
package func flushOutput() -> Bool { benchmark_flush_output() == 0 }
