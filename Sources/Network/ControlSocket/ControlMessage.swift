import PosixIO
import SystemPackage

/// A question to a running server, or its answer: lines of text, each a name and a value.
///
/// ```
/// aviary-control 1
/// command snapshot
/// path /backup/today
///
/// ```
///
/// The first line names the version, an empty one ends the message. What a name means is up to the command.
package struct ControlMessage: Equatable, Sendable {
    /// One line.
    package struct Field: Equatable, Sendable {
        package var name: String
        package var value: String
    }

    package private(set) var fields: [Field] = []

    /// A longer message is refused.
    package static let byteCountMax = 64 * 1_024
    private static let firstLine = "aviary-control 1"

    /// An answer that says why something was not done.
    package static func failure(_ text: String) -> ControlMessage { ControlMessage(("failure", text)) }

    package init(_ fields: (name: String, value: String)...) { self.init(fields) }

    package init(_ fields: [(name: String, value: String)]) {
        for field in fields { self.fields.append(Field(name: field.name, value: field.value)) }
    }

    /// The value of the first line of a name.
    package subscript(name: String) -> String? { fields.first { $0.name == name }?.value }

    /// The values of all lines of a name.
    package func values(_ name: String) -> [String] { fields.filter { $0.name == name }.map(\.value) }

    /// Whether every value fits on its line.
    package var isWritable: Bool { fields.allSatisfy { !$0.value.utf8.contains(UInt8(ascii: "\n")) } }

    /// The message's bytes. What would end a line early is a blank in it.
    package var text: String {
        let lines = fields.map { field in
            "\(field.name) \(String(field.value.map { $0.isNewline ? " " : $0 }))\n"
        }
        return "\(Self.firstLine)\n\(lines.joined())\n"
    }

    /// Reads what `text` gives; nil for anything else, and for other versions.
    package init?(_ text: String) {
        guard text.hasSuffix("\n\n") else { return nil }
        let lines = text.dropLast(2).split(separator: "\n", omittingEmptySubsequences: false)
        guard lines.first.map(String.init) == Self.firstLine else { return nil }
        for line in lines.dropFirst() {
            let parts = line.split(separator: " ", maxSplits: 1, omittingEmptySubsequences: false)
            guard parts.count == 2, !parts[0].isEmpty else { return nil }
            fields.append(Field(name: String(parts[0]), value: String(parts[1])))
        }
    }
}

/// Where the socket of a data directory lies: `control/socket` in it.
///
/// The directory `control` is its owner's alone, whatever the data directory is, so that nobody else can connect. An address
/// of swift-nio has 103 bytes; a longer path is reached through an open descriptor of its directory, as long as this lives.
final class ControlAddress: Sendable {
    let socketPath: String
    private let descriptor: FileDescriptor?

    private static let pathByteCountMax = 103

    /// - Parameter isMade: the directory of the socket is made if it is missing.
    init(in dataDirectory: String, isMade: Bool) throws {
        let directory = FilePath(dataDirectory).appending("control")
        if isMade { try RealFileSystem().createDirectory(directory) }
        let path = directory.appending("socket").string
        if path.utf8.count <= Self.pathByteCountMax {
            socketPath = path
            descriptor = nil
        } else {
            let opened = try FileDescriptor.open(directory, .readOnly, options: [.directory, .closeOnExec])
            socketPath = "/proc/self/fd/\(opened.rawValue)/socket"
            descriptor = opened
        }
    }

    deinit { try? descriptor?.close() }
}
