import Consensus
import CoreTypes
import ReplicaEngine
import SystemPackage
import TestDoubles
import ZnodeTree
import ZooKeeperWire

/// How a simulated cluster starts. The choice uses a random generator of its own, so it does not affect the other
/// random choices of the run.
struct Origin: Sendable {
    enum Kind: Sendable {
        /// The replicas know their cluster's ID and members from the start, and skip bootstrap. Runs with an injected
        /// bug (`Mutant`) need this. So do runs with a permanently faulty replica or general slowness (`Hardship`),
        /// because bootstrap waits for every voter, however bad its disk is.
        case given
        /// The replicas bootstrap a cluster while faults are already being injected.
        case bootstrap
        /// The first replica serves standalone. If there are others, it is later restarted with a configuration that names them.
        case standalone
    }

    let kind: Kind
    /// The slot of the snapshot that the initial directories were restored from; `none` if they are empty.
    let restoredSlot: Slot
    let hasTenant: Bool

    init(_ options: WorldOptions, _ hardship: Hardship) {
        var generator = SplitMix64(seed: options.seed ^ 0x0B16)
        if options.mutant == .positionIgnored {
            kind = .standalone
        } else if options.mutant != nil || hardship.ailing != nil || hardship.strain != nil || options.isSlow {
            kind = .given
        } else if options.isGrowing || options.replicaCount == 1 {
            kind = generator.oneIn(4) ? (options.isGrowing ? .given : .bootstrap) : .standalone
        } else {
            kind = .bootstrap
        }
        // Half of the eligible clusters start from a snapshot at about slot 2^40. This exposes any code whose time or
        // memory grows in proportion to a slot number.
        restoredSlot = kind != .given && generator.oneIn(2) ? Slot(rawValue: 1 << 40 + generator.next() % 1_000) : .none
        hasTenant =
            options.runsTransactions || options.mutant == .ttlByWallClock || options.mutant == nil && generator.oneIn(2)
    }

    /// Leaves a directory as `aviaryctl restore` does, with a tree that has only ZooKeeper's own znodes.
    func restore(_ replica: SimulatedReplica) throws {
        let empty = ModelZnodeBase()
        var tree = try ZnodeTree.open(empty)
        try tree.apply(slot: Slot(rawValue: 1), proposal: RawSpan(), into: ApplyOutput())
        let delta = tree.freeze()
        empty.writeCheckpoint(delta)
        var meta = delta.meta
        meta.appliedSlot = restoredSlot
        let (key, payload, value) = (SystemKey.meta, ByteBuilder(), ByteBuilder())
        meta.encode(into: payload)
        unsafe SystemRow.encode(key: key.span.bytes, payload: payload.bytes, into: value)
        let metaRow = ModelZnodeBase.Row(key: key, value: [UInt8](copying: value.bytes))
        replica.base = ModelZnodeBase(
            rows: empty.rows, systemRows: empty.systemRows.map { $0.key == key ? metaRow : $0 }, largeData: [])
        var restored = try ZnodeTree.open(replica.base)
        let directory = try DataDirectory("/data", logDirectory: nil, fileSystem: replica.disk)
        defer { directory.release() }
        var identity = replica.identity
        identity.replica = .none
        try directory.write(.restored(identity, RestoredBase(of: &restored)))
    }
}

extension Origin: CustomStringConvertible {
    var description: String {
        "origin \(kind), after slot \(restoredSlot.rawValue)" + (hasTenant ? ", with ACLs, a quota and TTLs" : "")
    }
}
