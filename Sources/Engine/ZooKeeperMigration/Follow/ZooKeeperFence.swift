internal import PosixIO
package import ReplicaDirectory
internal import SystemPackage

/// A file that keeps a ZooKeeper server from starting, and records the move that it belongs to. The article *Migrate*
/// has the format.
package struct ZooKeeperFence {
    package enum State: String {
        case absent
        case fenced
        /// A move may have stopped the server, but nothing keeps it from starting.
        case lifted
    }

    private let fenced: FilePath
    private let record: FilePath
    private let fileSystem = RealFileSystem()

    private static let explanation = """
        aviary-fence 1
        This is not a corrupt transaction log. "aviaryctl migrate" wrote it to keep ZooKeeper from starting.
        Do not delete it: if Aviary has served, ZooKeeper would lose writes and grant held locks again.
        Repeat that command to end an interrupted move. To roll back, see "aviaryctl export-zookeeper --help".

        """

    package init(in directory: ZooKeeperDirectory) {
        fenced = directory.logs.appending("log.7fffffffffffffff")
        record = directory.logs.appending("aviary-move")
    }

    package var name: String { fenced.string }

    /// - Returns: also the IDs of the move's copies.
    package func read() throws(EngineError) -> (state: State, copies: [String]) {
        for (state, path) in [(State.fenced, fenced), (.lifted, record)] {
            if let copies = try values(after: "copy ", in: path) { return (state, copies) }
        }
        return (.absent, [])
    }

    /// The process that a run has told to stop.
    package func endingProcess(in run: String) throws(EngineError) -> String? {
        try values(after: "ending \(run) ", in: record)?.first
    }

    /// Returns nil if the file is missing.
    private func values(after prefix: String, in path: FilePath) throws(EngineError) -> [String]? {
        try EngineError.ofFiles("cannot read ZooKeeper's fence") { () throws(FileError) in
            guard try fileSystem.exists(path) else { return nil }
            let text = String(decoding: try fileSystem.readFile(path, byteCountMax: 1 << 16), as: UTF8.self)
            return text.split(separator: "\n").filter { $0.hasPrefix(prefix) }.map { String($0.trimmingPrefix(prefix)) }
        }
    }

    /// Proves that `place` can write, without an effect on ZooKeeper.
    package func rehearse() throws(EngineError) {
        try change { () throws(FileError) in try fileSystem.remove(try draft(copies: [])) }
    }

    /// Durable on return, as are the other changes.
    package func begin(copies: [String], ending: (run: String, process: String)? = nil) throws(EngineError) {
        let line = ending.map { "ending \($0.run) \($0.process)\n" } ?? ""
        try change { () throws(FileError) in try fileSystem.rename(try draft(copies: copies, last: line), to: record) }
    }

    /// The server should have stopped. A running one cannot rejoin its ensemble, and may delete the file.
    package func place(copies: [String]) throws(EngineError) {
        try change { () throws(FileError) in try fileSystem.rename(try draft(copies: copies), to: fenced) }
    }

    package func lift() throws(EngineError) {
        try change { () throws(FileError) in
            if try fileSystem.exists(fenced) { try fileSystem.remove(fenced) }
        }
    }

    /// Undoes `begin`.
    package func forget() throws(EngineError) {
        try change { () throws(FileError) in
            if try fileSystem.exists(record) { try fileSystem.remove(record) }
        }
    }

    /// ZooKeeper reads every file whose name begins with `log.`, so the temporary file has another name.
    private func draft(copies: [String], last: String = "") throws(FileError) -> FilePath {
        let folder = fenced.removingLastComponent()
        let path = folder.appending("aviary-fence-draft")
        let bytes = Array((Self.explanation + copies.map { "copy \($0)\n" }.joined() + last).utf8)
        try unsafe fileSystem.replaceFile(path, with: bytes.span.bytes)
        fileSystem.inheritOwner(at: path, from: folder)
        return path
    }

    private func change(_ body: () throws(FileError) -> Void) throws(EngineError) {
        try EngineError.ofFiles("cannot write the fence into ZooKeeper's log directory") { () throws(FileError) in
            try body()
            try fileSystem.syncDirectory(fenced.removingLastComponent())
        }
    }
}
