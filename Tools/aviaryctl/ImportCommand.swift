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
        do throws(EngineError) {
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
            }
            if ephemeralCount > 0 { print("skipped \(ephemeralCount) ephemeral znodes") }
            print("\(directory): imported \(count) znodes; ready to start; base \(base.text)")
        } catch {
            printError("aviaryctl: \(error)")
            throw ExitCode(error)
        }
    }
}

/// One line in the format that `ZnodeRecord` writes. Only the path is required.
private struct ZnodeLine: Decodable {
    struct Access: Decodable {
        var scheme: String
        var id: String
        var permissions: String
    }

    var path: String
    var data: String?
    var dataBase64: String?
    var session: String?
    var container: Bool?
    var ttlMs: Int64?
    var czxid: UInt64?
    var mzxid: UInt64?
    var pzxid: UInt64?
    var ctimeMs: Int64?
    var mtimeMs: Int64?
    var version: Int32?
    var cversion: Int32?
    var children: Int32?
    var aversion: Int32?
    var acl: [Access]?

    static func read(_ line: String, at place: String) throws(EngineError) -> ZnodeLine {
        do {
            let decoder = JSONDecoder()
            decoder.keyDecodingStrategy = .convertFromSnakeCase
            return try decoder.decode(ZnodeLine.self, from: Data(line.utf8))
        } catch {
            let expected = "expected the format of \"aviaryctl store dump --json\""
            throw EngineError(.damaged, "\(place): invalid znode: \(reason(for: error)); \(expected)")
        }
    }

    /// Describes a decoding error without the names of Swift types.
    private static func reason(for error: any Error) -> String {
        switch error as? DecodingError {
        case .keyNotFound(let key, _)?: return "the field \(key.stringValue) is missing"
        case .typeMismatch(_, let context)?, .valueNotFound(_, let context)?:
            guard let key = context.codingPath.last else { return "the line is not a JSON object" }
            return "the field \(key.stringValue) has the wrong type"
        default: return "the line is not valid JSON, or a number is out of range"
        }
    }

    func bytes(at place: String) throws(EngineError) -> [UInt8]? {
        guard let dataBase64 else { return data.map { Array($0.utf8) } }
        guard let bytes = Data(base64Encoded: dataBase64) else {
            throw EngineError(.damaged, "\(place): data_base64 is not valid Base64")
        }
        return [UInt8](bytes)
    }

    var owner: ZnodeOwner {
        container == true ? .container : ttlMs.flatMap { ZnodeOwner(ttlMilliseconds: $0) } ?? .none
    }

    var aclEntries: [ACLEntry] {
        guard let acl else { return ACL.worldAnyoneAll.entries }
        return acl.map { entry in
            ACLEntry(
                permissions: Permissions(letters: entry.permissions), scheme: Array(entry.scheme.utf8),
                id: Array(entry.id.utf8))
        }
    }

    /// The imported Stat, or nil if the line has no zxids and the znode gets a new Stat.
    var stat: ImportedStat? {
        guard let czxid else { return nil }
        // The store records the number of child creations. `cversion` is creations plus deletions, and the child count
        // is creations minus deletions, so their sum is twice the number of creations.
        let createCount = ((cversion ?? 0) &+ (children ?? 0)) / 2
        return ImportedStat(
            czxid: Zxid(rawValue: czxid), mzxid: Zxid(rawValue: mzxid ?? czxid), pzxid: Zxid(rawValue: pzxid ?? czxid),
            ctime: WallClockTime(rawValue: ctimeMs ?? 0), mtime: WallClockTime(rawValue: mtimeMs ?? ctimeMs ?? 0),
            version: version ?? 0, createCount: createCount, aversion: aversion ?? 0, owner: owner)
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
