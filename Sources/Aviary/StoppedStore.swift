internal import CoreTypes
internal import DirectoryTools
internal import ReplicaEngine
internal import Synchronization
internal import ZnodeTree
internal import ZooKeeperWire

/// The znodes of a data directory that no process has open, to look at: nothing is changed.
///
/// ```swift
/// let stopped = try StoppedStore("/var/lib/aviary")
/// print(try stopped.get("/config").text ?? "")
/// ```
///
/// The directory stays locked for as long as this lives. What the log says after the last checkpoint is applied in memory first:
/// that may take a second.
public final class StoppedStore: Sendable {
    private let tree: Mutex<StoppedTree>

    /// - Parameters:
    ///   - directory: the data directory.
    ///   - logDirectory: nil if the log lies in the data directory.
    /// - Throws: `AviaryError`: `directoryInUse` while a process serves it; `directoryNotUsable` if it is none; `damaged`.
    public init(_ directory: String, logDirectory: String? = nil) throws(AviaryError) {
        do throws(EngineError) {
            let tree = try StoppedDirectory(directory, logDirectory: logDirectory).openTree()
            try tree.advance()
            self.tree = Mutex(tree)
        } catch {
            throw AviaryError(error)
        }
    }

    /// The highest zxid that was given out.
    public var lastZxid: Int64 { tree.withLock { Int64(bitPattern: $0.tree.lastZxid.rawValue) } }

    /// The data and the Stat of a znode.
    ///
    /// - Throws: `AviaryError`: `noNode`, `damaged`.
    public func get(_ path: String) throws(AviaryError) -> AviaryCommon.Znode {
        try reading(path) { tree, bytes throws(EngineError) in
            let (data, stat) = try tree.contents(of: bytes)
            return Znode(data: data, stat: NodeStat(stat))
        }
    }

    /// Whether there is such a znode.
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

    /// The access rules of a znode.
    ///
    /// - Throws: as `get`.
    public func access(of path: String) throws(AviaryError) -> [AccessRule] {
        try reading(path) { tree, bytes throws(EngineError) in try tree.accessList(of: bytes).map { AccessRule($0) } }
    }

    /// Goes through the znodes at and below a path, parents first, until `body` returns false.
    ///
    /// - Throws: as `get`.
    public func forEach(from path: String = "/", _ body: (String, NodeStat) -> Bool) throws(AviaryError) {
        var waiting = [path]
        while let next = waiting.popLast() {
            let (stat, names) = try reading(next) { tree, bytes throws(EngineError) in
                (NodeStat(try tree.contents(of: bytes).stat), try tree.childNames(of: bytes))
            }
            guard body(next, stat) else { return }
            let prefix = next == "/" ? "/" : next + "/"
            waiting += names.reversed().map { prefix + String(decoding: $0, as: UTF8.self) }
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
