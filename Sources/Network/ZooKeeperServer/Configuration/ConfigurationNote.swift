/// A warning or an error about one line of a configuration file.
package struct ConfigurationNote: Equatable, Sendable, CustomStringConvertible {
    package var file: String
    /// Starts at 1; 0 if the note is about the whole file.
    package var line: Int
    package var text: String

    package init(file: String, line: Int, text: String) {
        self.file = file
        self.line = line
        self.text = text
    }

    package var description: String { line > 0 ? "\(file):\(line): \(text)" : "\(file): \(text)" }
}
