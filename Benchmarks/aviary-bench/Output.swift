import Glibc

/// Flushes standard output, which is buffered when it is a pipe.
func flushOutput() { fflush(nil) }
