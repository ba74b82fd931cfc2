internal import CoreTypes
internal import ZnodeTree

/// Finds the parents whose rows do not match their actual children, once `FamilySums` has detected a mismatch.
///
/// Scans the rows twice per million parents, so that memory stays bounded.
struct FamilySearch {
    /// For each parent in the current batch, in ascending ID order: the count and name digest of the children found,
    /// and whether the parent's own row was found.
    private var families: [(family: FamilySums.Family, isClaimed: Bool)] = []
    private let path: String
    private let buffer = ZnodeBuffer()

    private static let familyCountMax = 1_000_000

    /// Returns one finding for each inconsistent parent.
    static func run(_ view: borrowing StoreView) throws(StorageFault) -> [StorageFault] {
        var findings: [StorageFault] = []
        var start: NodeID? = .root
        while let first = start {
            var search = FamilySearch(path: view.path)
            let next = try search.collect(view, from: first)
            findings += try search.compare(view, from: first, to: next)
            start = next
        }
        return findings
    }

    private init(path: String) { self.path = path }

    /// Computes the child count and name digest of up to a million parents, starting at node ID `first`. Returns the
    /// first parent of the following batch, or nil if none is left.
    private mutating func collect(
        _ view: borrowing StoreView, from first: NodeID
    ) throws(StorageFault) -> NodeID? {
        let start = ByteBuilder(capacity: 8)
        ZnodeKey.append(parent: first, keyName: RawSpan(), to: start)
        var next: NodeID?
        try view.forEachRow(.nodes, from: [UInt8](copying: start.bytes)) { key, value throws(StorageFault) in
            guard let parent = ZnodeKey.parent(of: key) else { return true }
            if families.last?.family.parent != parent {
                guard families.count < Self.familyCountMax else {
                    next = parent
                    return false
                }
                families.append((FamilySums.Family(parent: parent), false))
            }
            families[families.count - 1].family.count += 1
            families[families.count - 1].family.namesDigest &+= try nameHash(key, value)
            return true
        }
        return next
    }

    private func nameHash(_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> UInt64 {
        try decode(key, value)
        let buffer = buffer
        let longName = buffer.longName
        return longName.byteCount > 0 ? hash64(longName) : hash64(key.extracting(8..<key.byteCount))
    }

    private func decode(_ key: RawSpan, _ value: RawSpan) throws(StorageFault) {
        do throws(RowError) {
            try ZnodeRow.decode(key: key, value: value, into: buffer)
        } catch {
            throw StorageFault(error.description, path, "nodes", key: key)
        }
    }

    /// For each znode with an ID from `first` up to `end`, compares the child count and name digest in its row with
    /// those that `collect` computed. Also reports children whose parent has no row.
    private mutating func compare(
        _ view: borrowing StoreView, from first: NodeID, to end: NodeID?
    ) throws(StorageFault) -> [StorageFault] {
        var findings: [StorageFault] = []
        try view.forEachRow(.nodes) { key, value throws(StorageFault) in
            try decode(key, value)
            let node = buffer.node
            guard node.id >= first, end.map({ node.id < $0 }) ?? true else { return true }
            let later = families.sortedSuffix { $0.family.parent >= node.id }.indices
            let index = later.prefix(1).first { families[$0].family.parent == node.id }
            let found = index.map { families[$0].family } ?? FamilySums.Family(parent: node.id)
            if let index { families[index].isClaimed = true }
            if found.count != UInt64(node.childCount) {
                let what = "the znode has \(found.count) children, but its row counts \(node.childCount)"
                findings.append(StorageFault(what, path, "nodes", key: key))
            } else if found.namesDigest != node.childNamesDigest {
                findings.append(
                    StorageFault("the names of the znode's children do not match its digest", path, "nodes", key: key))
            }
            return findings.count < 100
        }
        for entry in families where !entry.isClaimed {
            let what =
                "\(entry.family.count) znodes have a missing parent (node ID \(entry.family.parent.rawValue))"
            findings.append(StorageFault(what, at: "\(path), nodes", remedy: StoreError.rebuildRemedy))
        }
        return findings
    }
}

/// Checks in constant memory that every parent's row matches its actual children.
///
/// A parent's row is stored apart from its children's rows, so the check compares two sums. One adds a hash of (ID,
/// child count, name digest) over all rows with children. The other adds the same hash over all runs of siblings found.
/// Equal sums mean that every parent has exactly the recorded children, with an error probability of 2^-64.
struct FamilySums {
    private var claimed: UInt64 = 0
    private var found: UInt64 = 0
    /// The running child count and name digest for the parent whose children are being scanned.
    private(set) var current = Family(parent: .none)

    struct Family: Equatable {
        var parent: NodeID
        var count: UInt64 = 0
        var namesDigest: UInt64 = 0

        /// A hash of the three fields, using the SplitMix64 finalizer.
        var mixture: UInt64 {
            mixedBits(parent.rawValue &* 0x9E37_79B9_7F4A_7C15 ^ count &* 0xD1B5_4A32_D192_ED03 &+ namesDigest)
        }
    }

    /// Adds the next row in key order: a child of `parent`, which may itself have children. Siblings are adjacent in
    /// that order.
    mutating func add(_ node: Znode, parent: NodeID, nameHash: UInt64) {
        if node.childCount > 0 {
            let family = Family(
                parent: node.id, count: UInt64(node.childCount), namesDigest: node.childNamesDigest)
            claimed &+= family.mixture
        }
        if parent != current.parent {
            end()
            current = Family(parent: parent)
        }
        current.count += 1
        current.namesDigest &+= nameHash
    }

    /// Adds the totals of the current parent's children to the sum of the children found.
    mutating func end() { if current.parent != .none, current.count > 0 { found &+= current.mixture } }

    /// Whether the children that the parents' rows record match the children that were found. Valid after `end`.
    var agree: Bool { claimed == found }
}
