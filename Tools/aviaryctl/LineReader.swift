import Glibc
import ReplicaEngine
import TypedText

/// Reads UTF-8 line by line, with no limit on line length. A read error throws, and is never mistaken for the end of
/// the file.
struct LineReader {
    private let file: String
    private let descriptor: Int32
    private var bytes: [UInt8] = []
    private var position = 0
    private var isAtEnd = false
    private var number = 0
    private var followsCarriageReturn = false

    private static let lineFeed = UInt8(ascii: "\n")
    private static let carriageReturn = UInt8(ascii: "\r")

    /// The file and the number of the last line, for messages.
    var place: String { "\(file), line \(number)" }

    /// - Parameter file: a path, or `-` for standard input.
    init(_ file: String) throws(EngineError) {
        self.file = file
        descriptor = file == "-" ? STDIN_FILENO : open(file, O_RDONLY)
        if descriptor < 0 { throw Self.failure(file) }
    }

    private static func failure(_ file: String) -> EngineError {
        EngineError(.directoryNotUsable, "\(file) cannot be read: \(String(cString: strerror(errno)))")
    }

    /// Returns the next line, or nil at the end of the file.
    mutating func next() throws(EngineError) -> String? {
        var searched = position
        while true {
            if let end = bytes[searched...].firstIndex(where: { $0 == Self.lineFeed || $0 == Self.carriageReturn }) {
                let endsPreviousLine = followsCarriageReturn && end == position && bytes[end] == Self.lineFeed
                followsCarriageReturn = bytes[end] == Self.carriageReturn
                defer { position = end + 1 }
                searched = end + 1
                if endsPreviousLine { continue }
                return try text(bytes[position..<end])
            }
            if isAtEnd {
                defer { position = bytes.count }
                return position < bytes.count ? try text(bytes[position...]) : nil
            }
            bytes.removeSubrange(..<position)
            (position, searched) = (0, bytes.count)
            try fill()
        }
    }

    /// Any line may have a byte order mark, because files can be concatenated.
    private mutating func text(_ line: ArraySlice<UInt8>) throws(EngineError) -> String {
        number += 1
        if line.starts(with: [0x1F, 0x8B]) {
            throw EngineError(.damaged, "\(place): the file is compressed with gzip; decompress it first")
        }
        do { return try String(typed: Array(line)) } catch { throw EngineError(.damaged, "\(place): \(error)") }
    }

    private mutating func fill() throws(EngineError) {
        var piece = [UInt8](repeating: 0, count: 1 << 16)
        let count = piece.withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
        if count < 0, errno != EINTR { throw Self.failure(file) }
        if count == 0 { isAtEnd = true }
        if count > 0 { bytes += piece[..<count] }
    }
}
