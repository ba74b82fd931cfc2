import Consensus
import CoreTypes
import DurableLog
import Glibc
import PosixIO
import SystemPackage
import TestSupport
import Testing

@testable import ReplicaEngine

/// Tests on the real file system how data and log directories can be specified, and how other files in them are
/// handled.
@Suite("Locations of the data and log directories")
struct PlacesTests {
    private let scratch: ScratchDirectory
    private let fileSystem = RealFileSystem()

    init() throws { scratch = try ScratchDirectory("places") }

    private func place(_ name: String) -> String { scratch.path.appending(name).string }

    private func options(_ logDirectory: String?) -> EngineOptions {
        var options = EngineOptions()
        options.log.segmentByteCount = 65_536
        options.logDirectory = logDirectory
        return options
    }

    private func open(_ directory: String, log: String? = nil) throws -> ReplicaEngine {
        try ReplicaEngine.open(directory: directory, options: options(log)) {}
    }

    private func serve(_ directory: String, log: String? = nil) throws { try open(directory, log: log).close() }

    /// Opens and closes the directory as one of three replicas, without its peers.
    private func serveMember(_ directory: String, log: String? = nil) throws {
        let number = ReplicaID(rawValue: 1)
        let state = try DataDirectory.prepareMember(number, directory: directory, logDirectory: log)
        let members = (1...3).map { number in
            let incarnation = Incarnation(Identifier128(high: 0, low: UInt64(number)))
            let other = ReplicaIdentity(replica: ReplicaID(rawValue: UInt8(number)), incarnation: incarnation)
            return Member(identity: number == 1 ? state.identity : other, isVoter: true)
        }
        var options = options(log)
        options.replica = number
        options.cluster = ReplicationOptions(
            founding: ReplicationOptions.BootstrapResult(
                cluster: ClusterID(Identifier128(high: 7, low: 7)), incarnation: state.identity.incarnation,
                membership: try #require(Membership(members))))
        try ReplicaEngine.open(directory: directory, options: options) {}.close()
    }

    private func write(_ text: String, to path: String) throws {
        let path = FilePath(path)
        try fileSystem.createDirectories(path.removingLastComponent())
        let bytes = Array(text.utf8)
        try fileSystem.replaceFile(path, with: bytes.span.bytes)
    }

    /// The contents of all files under a directory, except LMDB's lock file, which holds no persistent data.
    private func contents(_ directory: String) throws -> [String: [UInt8]] {
        var found: [String: [UInt8]] = [:]
        for name in try fileSystem.list(FilePath(directory)) {
            let path = "\(directory)/\(name)"
            if let below = try? contents(path) {
                for (inner, bytes) in below { found["\(name)/\(inner)"] = bytes }
            } else if !name.hasSuffix("-lock") {
                found[name] = try fileSystem.readFile(FilePath(path), byteCountMax: 1 << 30)
            }
        }
        return found
    }

    private func copy(_ directory: String, to target: String) throws {
        for (name, bytes) in try contents(directory) {
            let path = FilePath("\(target)/\(name)")
            try fileSystem.createDirectories(path.removingLastComponent())
            try fileSystem.open(path, [.write, .create]).write(bytes.span.bytes, at: 0)
        }
    }

    /// Expects that a start fails with an error containing all of `words`, and changes no byte of either directory.
    private func refuses(
        _ directory: String, log: String? = nil, asMember: Bool = false, saying words: String...,
        kind: EngineError.Kind, at location: SourceLocation = #_sourceLocation
    ) throws {
        let before = [directory, log].map { $0.flatMap { try? contents($0) } ?? [:] }
        let error = #expect(throws: EngineError.self, sourceLocation: location) {
            if asMember { try serveMember(directory, log: log) } else { try serve(directory, log: log) }
        }
        let text = error?.description ?? ""
        #expect(error?.kind == kind, "\(text)", sourceLocation: location)
        for word in words { #expect(text.contains(word), "no \(word) in: \(text)", sourceLocation: location) }
        let after = [directory, log].map { $0.flatMap { try? contents($0) } ?? [:] }
        let isEqual = before == after
        #expect(isEqual, "changed: \(after.map { $0.keys.sorted() })", sourceLocation: location)
    }

    // MARK: Unrelated files

    @Test("the first start of a replica deletes no unrelated files")
    func strangers() throws {
        let (data, log) = (place("data"), place("log"))
        let names = ["notes.txt", "cut-0000000000000001", "log-1", "probe.txt", "version-2/notes", "lost+found/#7"]
        for name in names { try write(name, to: "\(log)/\(name)") }
        for _ in 0..<2 {
            try serveMember(data, log: log)
            for name in names {
                #expect(try fileSystem.readFile(FilePath("\(log)/\(name)"), byteCountMax: 99) == Array(name.utf8))
            }
        }
    }

    @Test("the log may be stored directly in the data directory", arguments: [false, true])
    func oneDirectory(isMember: Bool) throws {
        let data = place("data")
        try write("1", to: "\(data)/myid")
        try fileSystem.createDirectory(FilePath(place("mnt")))
        let link = "\(place("mnt"))/data"
        makeLink(link, to: data)
        for log in [data, link, data] {
            if isMember { try serveMember(data, log: log) } else { try serve(data, log: log) }
            let names = try fileSystem.list(FilePath(data))
            #expect(names.contains("myid") && names.contains("identity") && names.contains { $0.hasPrefix("log-") })
        }
    }

    private func makeLink(_ path: String, to target: String) {
        let outcome = unsafe path.withCString { path in unsafe target.withCString { unsafe symlink($0, path) } }
        #expect(outcome == 0)
    }

    @Test("symbolic links in a directory's path are followed")
    func links() throws {
        try fileSystem.createDirectory(FilePath(place("disk")))
        try fileSystem.createDirectory(FilePath(place("logs")))
        makeLink(place("mnt"), to: place("disk"))
        makeLink(place("logs-link"), to: place("logs"))
        try serve(place("mnt"))
        try serve(place("disk"))
        try serve(place("mnt/new"), log: place("logs-link"))
        try serve(place("disk/new"), log: place("logs"))
        #expect(try fileSystem.list(FilePath(place("logs"))).contains { $0.hasPrefix("log-") })
    }

    // MARK: Shared logs

    @Test("a log that is in use cannot be opened again under any path")
    func logInUse() throws {
        let (first, log) = (place("first"), place("log"))
        try serve(first, log: log)
        try copy(first, to: place("copy"))
        makeLink(place("link"), to: log)
        let engine = try open(first, log: log)
        for name in [log, place("link")] {
            let error = #expect(throws: EngineError.self) { try serve(place("copy"), log: name) }
            #expect(error?.kind == .directoryInUse)
            #expect(error?.description.contains("\(name) is in use") == true)
        }
        try engine.close()
        // A log inside its data directory has a lock of its own, too.
        try serve(place("whole"))
        let whole = try open(place("whole"))
        try copy(place("whole"), to: place("part"))
        let error = #expect(throws: EngineError.self) { try serve(place("part"), log: place("whole/log")) }
        #expect(error?.kind == .directoryInUse)
        try whole.close()
    }

    @Test("the log of another directory is refused before anything is changed", arguments: [false, true])
    func foreignLog(isMember: Bool) throws {
        let (first, log, second) = (place("first"), place("log"), place("second"))
        if isMember { try serveMember(first, log: log) } else { try serve(first, log: log) }
        try refuses(second, log: log, saying: log, "identity", kind: .damaged)
        try refuses(second, log: log, asMember: true, saying: log, "identity", kind: .damaged)
        let isMade = try fileSystem.exists(FilePath(second))
        #expect(!isMade)
        try serve(second)
        try refuses(second, log: log, saying: log, "another data directory", place("second/log"), kind: .damaged)
        if isMember { try serveMember(first, log: log) } else { try serve(first, log: log) }
    }

    // MARK: Mismatched directories

    @Test("swapped data and log directories are refused")
    func exchanged() throws {
        try serve(place("data"), log: place("log"))
        for isMember in [false, true] {
            try refuses(
                place("log"), log: place("data"), asMember: isMember, saying: place("log"), place("data"), "swapped",
                kind: .damaged)
            try refuses(place("log"), asMember: isMember, saying: place("log"), "identity", kind: .damaged)
        }
        try serve(place("data"), log: place("log"))
    }

    @Test("a wrong log directory is refused, and the error gives the right one if it is known")
    func logElsewhere() throws {
        try serve(place("data"))
        try refuses(place("data"), log: place("new"), saying: place("new"), place("data/log"), kind: .damaged)
        try serve(place("other"), log: place("log"))
        try refuses(place("other"), saying: place("other/log"), "dataLogDir", kind: .damaged)
    }

    @Test("a directory that holds only snapshots is refused", arguments: [false, true])
    func onlySnapshots(isMember: Bool) throws {
        try write("?", to: place("data/snapshots/snapshot-00000000000000000012"))
        try refuses(
            place("data"), asMember: isMember, saying: "aviaryctl restore \(place("data/snapshots/snapshot-0000"))",
            kind: .damaged)
    }

    // MARK: ZooKeeper's data

    @Test("ZooKeeper's data is refused on its own, and ignored next to Aviary's data", arguments: [false, true])
    func zooKeeper(isMember: Bool) throws {
        for (number, name) in ["data/version-2/snapshot.0", "log/version-2/log.1", "data/version-2/log.5"].enumerated()
        {
            let folder = place("\(number)")
            try write("ZKSN", to: "\(folder)/\(name)")
            try fileSystem.createDirectories(FilePath("\(folder)/data"))
            try fileSystem.createDirectories(FilePath("\(folder)/log"))
            try refuses(
                "\(folder)/data", log: "\(folder)/log", asMember: isMember, saying: "\(folder)/\(name)",
                "aviaryctl import-zookeeper \(folder)/data \(folder)/data-aviary --zookeeper-log-dir \(folder)/log",
                kind: .directoryNotUsable)
        }
        try write("ZKSN", to: place("it's here/version-2/snapshot.0"))
        try refuses(
            place("it's here"), asMember: isMember, saying: "import-zookeeper '\(place(#"it'\''s here"#))' ",
            kind: .directoryNotUsable)
        try serve(place("ours"))
        try write("ZKSN", to: place("ours/version-2/snapshot.0"))
        try serve(place("ours"))
        // ZooKeeper's folder counts as data only if it holds snapshots or logs.
        try write("1", to: place("epoch/version-2/currentEpoch"))
        try serve(place("epoch"))
    }
}
