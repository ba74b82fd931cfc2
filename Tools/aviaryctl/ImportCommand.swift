import ArgumentParser
import CoreTypes
import DirectoryTools
import FoundationEssentials
import Glibc
import ReplicaEngine
import ToolOutput
import ZnodeTree
import ZooKeeperWire

/// Creates a data directory from JSON lines.
struct ImportCommand: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "import",
        abstract: "Create a data directory from JSON lines, one znode per line.",
        discussion: """
            The format is that of "aviaryctl store dump --json". Only the path is required. A znode without zxids \
            gets a new zxid and the current time, and missing parents are created. Ephemeral znodes are skipped, \
            because their sessions have ended.

            Example:
              aviaryctl store dump /var/lib/aviary --json | grep -v '"/tmp/' | aviaryctl import - /var/lib/new
              echo '{"path": "/config/db", "data": "10.0.0.7"}' | aviaryctl import - /var/lib/new
            """)

    @Argument(help: "The input file, or - for standard input.")
    var file: String
    @Argument(help: "The data directory to create. It must be empty or absent.")
    var directory: String
    @Option(
        name: .customLong("log-dir"), help: "A separate directory for the transaction log (dataLogDir).")
    var logDirectory: String?

    func run() throws {
        try exitingOnEngineError {
            var (count, ephemeralCount, progress) = (0, 0, ProgressReporter())
            let now = WallClockTime(rawValue: Int64(Date().timeIntervalSince1970 * 1_000))
            let new = NewDirectory(directory, logDirectory: logDirectory)
            let base = try TreeMaker.make(new, now: now) { maker throws(EngineError) in
                var (number, lines) = (0, try LineReader(file))
                while let line = try lines.next() {
                    number += 1
                    if line.allSatisfy(\.isWhitespace) { continue }
                    let znode = try ZnodeLine.read(line, at: "\(file), line \(number)")
                    if znode.session != nil {
                        ephemeralCount += 1
                        continue
                    }
                    let data = try znode.bytes(at: "\(file), line \(number)")
                    try maker.add(Array(znode.path.utf8), data, znode.aclEntries, owner: znode.owner, znode.stat)
                    count += 1
                    progress.note("importing", UInt64(count), of: nil, "znodes")
                }
                guard count + ephemeralCount > 0 else {
                    throw EngineError(.damaged, "\(file): the input has no znodes; check the command that produced it")
                }
            }
            if ephemeralCount > 0 { print("skipped \(ephemeralCount) ephemeral znodes") }
            print("\(directory): imported \(count) znodes; ready to start; base \(base.text)")
        }
    }
}

/// Reads a file line by line, with no limit on line length. A read error throws, and is never mistaken for the end of
/// the file.
struct LineReader {
    private let file: String
    private let descriptor: Int32
    private var bytes: [UInt8] = []
    private var position = 0
    private var isAtEnd = false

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
            if let end = bytes[searched...].firstIndex(of: UInt8(ascii: "\n")) {
                defer { position = end + 1 }
                return String(decoding: bytes[position..<end], as: UTF8.self)
            }
            if isAtEnd {
                defer { position = bytes.count }
                return position < bytes.count ? String(decoding: bytes[position...], as: UTF8.self) : nil
            }
            bytes.removeSubrange(..<position)
            (position, searched) = (0, bytes.count)
            try fill()
        }
    }

    private mutating func fill() throws(EngineError) {
        var piece = [UInt8](repeating: 0, count: 1 << 16)
        let count = piece.withUnsafeMutableBytes { read(descriptor, $0.baseAddress, $0.count) }
        if count < 0, errno != EINTR { throw Self.failure(file) }
        if count == 0 { isAtEnd = true }
        if count > 0 { bytes += piece[..<count] }
    }
}
