internal import CoreTypes
package import ReplicaEngine
internal import ZooKeeperWire

/// `/zookeeper/config` as clients see it.
///
/// The tree holds no list before the first reconfiguration. Until then each server presents its configured list, with the
/// version and Stat that a reconfiguration would have given it. Nothing of this is replicated.
package struct ConfigZnode {
    /// The version that clients see for the configured server list, before any reconfiguration. A later list has the
    /// zxid of its reconfiguration as its version. That is always higher than 1, because opening the reading client's
    /// session has already used a zxid.
    private static let initialVersion: UInt64 = 1

    private let list: ServerList

    /// Nil for a standalone server.
    package init?(of engine: ReplicaEngine) {
        guard let list = engine.servers else { return nil }
        self.list = list
    }

    private var version: UInt64 { max(list.version, Self.initialVersion) }

    package var text: String { (list.lines + ["version=\(String(version, radix: 16))"]).joined(separator: "\n") }

    /// Converts a server list version that a client specifies in `reconfig` to the engine's version. They differ only
    /// before the first reconfiguration, when clients see version 1.
    package func listVersion(of clientVersion: UInt64) -> UInt64 {
        clientVersion == version ? list.version : clientVersion
    }

    /// Rewrites a reply about `/zookeeper/config` to show the configured server list, if the znode is still empty in
    /// the tree.
    ///
    /// - Parameters:
    ///   - reply: ends with the Stat.
    ///   - dataOffset: where the data starts, if the reply has it.
    func present(in reply: ByteBuilder, dataOffset: Int?) {
        var reader = JuteReader(reply.bytes.extracting(last: Stat.byteCount))
        guard var stat = try? Stat(from: &reader), stat.dataLength == 0 else { return }
        let data = Array(text.utf8)
        (stat.mzxid, stat.version, stat.dataLength) = (Int64(version), -1, Int32(data.count))
        reply.truncate(to: dataOffset ?? reply.count - Stat.byteCount)
        if dataOffset != nil { reply.append(juteBytes: data) }
        stat.encode(into: reply)
    }
}
