internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree

/// ZooKeeper's tree digest: the sum of the checksums of all znodes, except those under /zookeeper.
enum ZooKeeperDigest {
    /// The version of the digest algorithm. Digests of other versions are ignored.
    static let version: Int32 = 2

    static func of(_ tree: StoppedTree) throws(EngineError) -> UInt64 {
        var sum: UInt64 = 0
        var walk = try ZnodeWalk(tree, from: [UInt8(ascii: "/")])
        while let place = try walk.next() {
            if place.path.starts(with: "/zookeeper/".utf8) { continue }
            sum &+= try of(place, try tree.contents(of: place.path).data)
        }
        return sum
    }

    private static func of(_ place: ZnodeWalk.Place, _ data: [UInt8]?) throws(EngineError) -> UInt64 {
        let node = place.node
        var checksum = CRC32()
        if place.path.count > 1 { checksum.add(place.path) }
        if let data { checksum.add(data) }
        for number in [
            node.czxid.rawValue, node.mzxid.rawValue, node.pzxid.rawValue, UInt64(bitPattern: node.ctime.rawValue),
            UInt64(bitPattern: node.mtime.rawValue),
        ] { checksum.add(bigEndian: number) }
        for number in [node.version, node.createCount, node.aversion] { checksum.add(bigEndian: number) }
        checksum.add(bigEndian: node.owner.rawValue)
        return UInt64(checksum.value)
    }
}
