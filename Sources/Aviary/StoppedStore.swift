internal import CoreTypes
internal import DirectoryTools
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// Read-only access to the znodes of a data directory that no process has open.
///
/// ```swift
/// let stopped = try StoppedStore("/var/lib/aviary")
/// print(try stopped.get("/config").text ?? "")
/// ```
///
/// The directory stays locked for the lifetime of this object. The initializer replays the transaction log from the
/// last checkpoint in memory, which can take about a second.
public final class StoppedStore: Sendable {
    private let tree: Mutex<StoppedTree>

    /// Opens a data directory read-only.
    ///
    /// - Parameters:
    ///   - directory: the data directory.
    ///   - logDirectory: the transaction log directory, or nil if the log is in the data directory.
    /// - Throws: `AviaryError`: `directoryInUse` if a process has the directory open; `directoryNotUsable` if it is not
    ///   a data directory; `damaged`.
    public init(_ directory: String, logDirectory: String? = nil) throws(AviaryError) {
        do throws(EngineError) {
            let tree = try StoppedDirectory(directory, logDirectory: logDirectory).openTree()
            try tree.advance()
            self.tree = Mutex(tree)
        } catch {
            throw AviaryError(error)
        }
    }

    /// The highest zxid assigned so far.
    public var lastZxid: Int64 { tree.withLock { Int64(bitPattern: $0.tree.lastZxid.rawValue) } }

    /// Returns the data and Stat of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `damaged`.
    public func get(_ path: String) throws(AviaryError) -> AviaryCommon.Znode {
        try reading(path) { tree, bytes throws(EngineError) in
            let (data, stat) = try tree.contents(of: bytes)
            return Znode(data: data, stat: NodeStat(stat), path: path)
        }
    }

    /// Returns whether a znode exists.
    ///
    /// - Throws: `AviaryError`: `damaged`.
    public func exists(_ path: String) throws(AviaryError) -> Bool {
        do throws(AviaryError) {
            _ = try get(path)
            return true
        } catch {
            if error.code == .noNode { return false }
            throw error
        }
    }

    /// Returns the ACL of a znode.
    ///
    /// - Throws: the same errors as `get`.
    public func acl(of path: String) throws(AviaryError) -> [AccessRule] {
        try reading(path) { tree, bytes throws(EngineError) in try tree.acl(of: bytes).map { AccessRule($0) } }
    }

    /// Visits the subtree at `path`, parents before children, until `body` returns false.
    ///
    /// - Throws: the same errors as `get`.
    public func forEach(from path: String = "/", _ body: (String, NodeStat) -> Bool) throws(AviaryError) {
        var waiting = [path]
        while let next = waiting.popLast() {
            let (stat, names) = try reading(next) { tree, bytes throws(EngineError) in
                (NodeStat(try tree.contents(of: bytes).stat), try tree.childNames(of: bytes))
            }
            guard body(next, stat) else { return }
            let prefix = next == "/" ? "/" : next + "/"
            waiting += names.sorted { $1.precedes($0) }.map { prefix + String(decoding: $0, as: UTF8.self) }
        }
    }

    private func reading<Value: Sendable>(
        _ path: String, _ body: (StoppedTree, [UInt8]) throws(EngineError) -> Value
    ) throws(AviaryError) -> Value {
        let bytes = Array(path.utf8)
        let result = tree.withLock { tree -> Result<Value, AviaryError> in
            do throws(EngineError) {
                guard try tree.znode(at: bytes) != nil else { return .failure(AviaryError(.noNode, path: path)) }
                return .success(try body(tree, bytes))
            } catch {
                return .failure(AviaryError(error))
            }
        }
        return try result.get()
    }
}
