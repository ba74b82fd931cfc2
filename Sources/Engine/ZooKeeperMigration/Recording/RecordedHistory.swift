internal import DirectoryTools
package import ReplicaDirectory
internal import SystemPackage
internal import ZnodeTree

/// Reads Aviary's or ZooKeeper's files as a starting tree, the effects of the later transactions, and the final tree.
///
/// Every write succeeds if it is applied in order. Failed requests, ACLs and `/zookeeper` are omitted.
package struct RecordedHistory {
    package struct Node {
        package var path: [UInt8]
        package var data: [UInt8]?
        package var childCount: Int
    }

    package struct Write {
        package enum Kind { case create, set, delete }

        package var kind: Kind
        package var path: [UInt8]
        package var data: [UInt8]?
    }

    /// The items arrive in the order of these cases. Parents precede their children.
    package enum Item {
        case initial(Node)
        case transaction(milliseconds: Int64, [Write])
        case final(Node)
    }

    private static let systemPrefix = Array("/zookeeper/".utf8)

    private let recording: any Recording

    /// - Parameters:
    ///   - path: an archive, a data directory, or ZooKeeper's `dataDir`.
    ///   - snapshot: the file to start from, or nil for the oldest state that the log continues.
    ///   - scratch: a directory for a temporary store.
    package init(at path: String, logDirectory: String?, from snapshot: String?, scratch: String) throws(EngineError) {
        let (base, prefix) = (snapshot.map { FilePath($0) }, FilePath(scratch).appending("history"))
        if StoppedDirectory.isArchive(path) || StoppedDirectory.isThere(path) {
            let directory = try StoppedDirectory.history(
                at: path, logDirectory: logDirectory, archive: nil, scratch: prefix)
            recording = try AviaryRecording(directory, from: base, in: try ScratchDirectory(prefix))
        } else {
            let source = ZooKeeperDirectory(path, logSource: logDirectory)
            recording = try ZooKeeperRecording(source, from: base, in: try ScratchDirectory(prefix))
        }
    }

    /// Reads the whole history. Call it only once.
    package func read(_ body: (Item) -> Void) throws(EngineError) {
        try forEachNode { body(.initial($0)) }
        try recording.applyLog { milliseconds, all in
            let writes = all.filter { !Self.isSystem($0.path) }
            if !writes.isEmpty { body(.transaction(milliseconds: milliseconds, writes)) }
        }
        try forEachNode { body(.final($0)) }
    }

    private func forEachNode(_ body: (Node) -> Void) throws(EngineError) {
        var walk = try ZnodeWalk(recording.tree, from: [UInt8(ascii: "/")])
        while let place = try walk.next() {
            if Self.isSystem(place.path) { continue }
            let childCount = Int(place.node.childCount) - (place.depth == 0 ? 1 : 0)
            body(Node(path: place.path, data: try recording.tree.contents(of: place.path).data, childCount: childCount))
        }
    }

    private static func isSystem(_ path: [UInt8]) -> Bool {
        path.starts(with: systemPrefix) || path[...] == systemPrefix.dropLast()
    }
}

/// A tree, and the transaction log that continues it.
protocol Recording {
    var tree: StoppedTree { get }

    /// Applies the log to `tree`, and calls `body` with the time and the effects of each transaction.
    func applyLog(_ body: (Int64, [RecordedHistory.Write]) -> Void) throws(EngineError)
}
