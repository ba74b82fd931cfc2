import Glibc

/// Writes a line to standard error, with one system call. A failure is ignored, because it cannot be reported.
package func printError(_ text: String) {
    var line = text + "\n"
    line.withUTF8 { bytes in _ = Glibc.write(STDERR_FILENO, bytes.baseAddress, bytes.count) }
}
