internal import CoreTypes
internal import ZnodeTree

/// ZooKeeper's tree digest: the sum of the checksums of all znodes, except those under /zookeeper.
package struct ZooKeeperDigest {
    /// Whether a tree matches ZooKeeper's digest, or `none` if ZooKeeper recorded no digest of that state.
    package enum Verdict: String, Sendable { case matches, differs, none }

    /// The version of the digest algorithm. Digests of other versions are ignored.
    static let version: Int32 = 2
    static let systemPrefix = Array("/zookeeper/".utf8)

    /// ZooKeeper encodes paths in Java's default character set, which no file records. These are the highest characters
    /// of ASCII and ISO 8859-1. Java replaces any other with a question mark.
    private static let characterLimits: [UInt32] = [0x7F, 0xFF]

    /// With paths in UTF-8.
    private var sum: UInt64 = 0
    /// What each of the other character sets adds to `sum`.
    private var differences = characterLimits.map { _ in UInt64(0) }
    /// The digest that ZooKeeper recorded for the current state.
    var expected: UInt64?

    var verdict: Verdict { expected.map { matches($0) ? .matches : .differs } ?? Verdict.none }

    func matches(_ recorded: UInt64) -> Bool { recorded == sum || differences.contains(recorded &- sum) }

    /// - Parameter sign: 1 to add a znode, -1 to remove it.
    mutating func count(_ path: [UInt8], _ stat: ImportedStat, _ data: [UInt8]?, sign: Int64) {
        if path.starts(with: Self.systemPrefix) { return }
        let checksum = Self.checksum(path, stat, data)
        sum &+= UInt64(bitPattern: sign * checksum)
        if path.allSatisfy({ $0 < 0x80 }) { return }
        let characters = String(decoding: path, as: UTF8.self).unicodeScalars
        for (index, limit) in Self.characterLimits.enumerated() {
            let encoded = characters.map { $0.value <= limit ? UInt8($0.value) : UInt8(ascii: "?") }
            differences[index] &+= UInt64(bitPattern: sign * (Self.checksum(encoded, stat, data) - checksum))
        }
    }

    private static func checksum(_ path: [UInt8], _ stat: ImportedStat, _ data: [UInt8]?) -> Int64 {
        var checksum = CRC32()
        if path.count > 1 { checksum.add(path) }
        if let data { checksum.add(data) }
        for zxid in [stat.czxid, stat.mzxid, stat.pzxid] { checksum.add(bigEndian: zxid.rawValue) }
        for time in [stat.ctime, stat.mtime] { checksum.add(bigEndian: time.rawValue) }
        for number in [stat.version, stat.createCount, stat.aversion] { checksum.add(bigEndian: number) }
        checksum.add(bigEndian: stat.owner.rawValue)
        return Int64(checksum.value)
    }
}
