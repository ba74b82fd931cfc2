import PosixIO
import SystemPackage

/// A request to a running server, or its response: lines of text, each with a name and a value.
///
/// ```
/// aviary-control 1
/// command snapshot
/// stream yes
///
/// ```
///
/// The first line gives the protocol version, and an empty line ends the message. Each command defines its own names.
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

    /// A response that reports a failure.
    package static func failure(_ text: String) -> ControlMessage { ControlMessage(("failure", text)) }

    package init(_ fields: (name: String, value: String)...) { self.init(fields) }

    package init(_ fields: [(name: String, value: String)]) {
        for field in fields { self.fields.append(Field(name: field.name, value: field.value)) }
    }

    /// The value of the first field with this name.
    package subscript(name: String) -> String? { fields.first { $0.name == name }?.value }

    /// The values of all fields with this name.
    package func values(_ name: String) -> [String] { fields.filter { $0.name == name }.map(\.value) }

    /// The number of bytes that follow this response; nil if it has no body.
    package var bodyByteCount: UInt64? { self["body"].flatMap { UInt64($0) } }

    /// The encoded message. A newline in a value is replaced by a space.
    package var text: String {
        let lines = fields.map { field in
            "\(field.name) \(String(field.value.map { $0.isNewline ? " " : $0 }))\n"
        }
        return "\(Self.firstLine)\n\(lines.joined())\n"
    }

    /// Parses the format of `text`; nil for malformed input or another protocol version.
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

/// The address of a data directory's control socket, `control/socket`.
///
/// Only its owner can access the directory `control`, whatever the mode of the data directory, so other users cannot
/// connect. The socket is reached through an anchor. That keeps its path within SwiftNIO's limit of 103 bytes, and a listener
/// that closes removes only its own socket.
final class ControlAddress: Sendable {
    /// Valid until `release`, while this object lives.
    let socketPath: String
    private let fileSystem: any FileSystem

    /// - Parameter isMade: whether to create the socket's directory if it is missing.
    init(in dataDirectory: String, of base: any FileSystem = RealFileSystem(), isMade: Bool) throws {
        let directory = FilePath(dataDirectory).appending("control")
        if isMade { try base.createDirectory(directory) }
        fileSystem = try base.anchored(at: directory)
        socketPath = fileSystem.systemPath(of: directory.appending("socket")).string
    }

    func release() { fileSystem.releaseAnchors() }
}
