internal import CoreTypes
internal import ZnodeTree

/// ZooKeeper's tree digest: the sum of the checksums of all znodes, except those under /zookeeper.
package struct ZooKeeperDigest {
    /// Whether a tree matches ZooKeeper's digest, or `none` if ZooKeeper recorded no digest of that state.
    package enum Verdict: String, Sendable { case matches, differs, none }

    /// The version of the digest algorithm. Digests of other versions are ignored.
    static let version: Int32 = 2
    static let systemPrefix = Array("/zookeeper/".utf8)

    private(set) var sum: UInt64 = 0
    /// The digest that ZooKeeper recorded for the current state.
    var expected: UInt64?

    var verdict: Verdict { expected.map { $0 == sum ? .matches : .differs } ?? Verdict.none }

    /// - Parameter sign: 1 to add a znode, -1 to remove it.
    mutating func count(_ path: [UInt8], _ stat: ImportedStat, _ data: [UInt8]?, sign: Int64) {
        if path.starts(with: Self.systemPrefix) { return }
        var checksum = CRC32()
        if path.count > 1 { checksum.add(path) }
        if let data { checksum.add(data) }
        for zxid in [stat.czxid, stat.mzxid, stat.pzxid] { checksum.add(bigEndian: zxid.rawValue) }
        for time in [stat.ctime, stat.mtime] { checksum.add(bigEndian: time.rawValue) }
        for number in [stat.version, stat.createCount, stat.aversion] { checksum.add(bigEndian: number) }
        checksum.add(bigEndian: stat.owner.rawValue)
        sum &+= UInt64(bitPattern: sign * Int64(checksum.value))
    }
}
