internal import CoreTypes
internal import DirectoryTools
internal import ReplicaDirectory

/// The states of a followed copy since a rehearsal began. Copies advance independently, so they can be compared only at
/// an earlier zxid.
struct CopyHistory {
    let start: Zxid
    /// ZooKeeper's digest at `start`.
    let digest: ZooKeeperDigest
    private var fingerprints: [Zxid: UInt64] = [:]

    /// Bounds the cost of an abandoned rehearsal.
    private static let countMax = 500_000

    init(start: Zxid, digest: ZooKeeperDigest) {
        self.start = start
        self.digest = digest
    }

    subscript(zxid: Zxid) -> UInt64? { fingerprints[zxid] }

    mutating func record(_ tree: StoppedTree, at zxid: Zxid) {
        if fingerprints.count < Self.countMax { fingerprints[zxid] = RestoredBase(of: &tree.tree).digest }
    }
}
