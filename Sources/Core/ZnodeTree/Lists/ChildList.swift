internal import CoreTypes
internal import ZooKeeperWire

/// The names of a znode's children at one `cversion`, sorted by their bytes and encoded as in a reply.
///
/// The names never change. Only the holder of the tree's lock may use `sharedCopy`.
package final class ChildList {
    /// The creation or deletion of a child.
    struct Change {
        var name: [UInt8]
        var isCreation: Bool
    }

    let parent: Znode
    private let encoded: ByteBuilder
    /// The position of each name's length in `encoded`, followed by the end of the last name.
    private let offsets: [UInt32]
    /// The sum of the names' hashes.
    private let digest: UInt64
    /// False if a name may be so long that the order of the store's keys differs.
    let isInKeyOrder: Bool
    /// A copy of `bytes` in the form that a gateway's sockets share.
    package var sharedCopy: (any Sendable)?

    /// Collects the names that a scan finds, in any order.
    struct Names {
        fileprivate let bytes = ByteBuilder()
        fileprivate var ranges: [Range<Int>] = []
        fileprivate var digest: UInt64 = 0

        var count: Int { ranges.count }

        mutating func append(_ name: RawSpan) {
            ranges.append(bytes.count..<bytes.count + name.byteCount)
            bytes.append(name)
            digest &+= hash64(name)
        }
    }

    init(_ found: Names, of parent: Znode) {
        let names = found.bytes
        let ranges = found.ranges.sorted { names.bytes.extracting($0).precedes(names.bytes.extracting($1)) }
        let encoded = ByteBuilder(capacity: 4 + 4 * ranges.count + names.count)
        encoded.append(juteVectorCount: ranges.count)
        var offsets = [UInt32(encoded.count)]
        offsets.reserveCapacity(ranges.count + 1)
        for range in ranges {
            encoded.append(juteString: names.bytes.extracting(range))
            offsets.append(UInt32(encoded.count))
        }
        (self.parent, self.encoded, self.offsets, digest) = (parent, encoded, offsets, found.digest)
        isInKeyOrder = ranges.allSatisfy { $0.count <= ZnodeKey.hashedPrefixByteCount }
    }

    /// Applies changes, oldest first, in one pass that copies the unchanged names in bulk.
    init(_ old: ChildList, applying changes: ArraySlice<Change>, of parent: Znode) {
        // The sort is stable, so the last change of a name decides.
        let changes = changes.sorted { $0.name.precedes($1.name) }
        let encoded = ByteBuilder(
            capacity: changes.reduce(old.byteCount) { $0 + ($1.isCreation ? 4 + $1.name.count : 0) })
        encoded.append(juteVectorCount: Int(parent.childCount))
        var (offsets, digest, next) = ([UInt32(encoded.count)], old.digest, 0)
        offsets.reserveCapacity(Int(parent.childCount) + 1)
        for index in changes.indices where index + 1 == changes.count || changes[index].name != changes[index + 1].name
        {
            let name = changes[index].name
            let (match, hash) = unsafe (old.positions(of: name), hash64(name.span.bytes))
            old.copy(next..<match.lowerBound, to: encoded, &offsets)
            next = match.upperBound
            if !match.isEmpty { digest &-= hash }
            guard changes[index].isCreation else { continue }
            digest &+= hash
            encoded.append(juteBytes: name)
            offsets.append(UInt32(encoded.count))
        }
        old.copy(next..<old.count, to: encoded, &offsets)
        (self.parent, self.encoded, self.offsets, self.digest) = (parent, encoded, offsets, digest)
        isInKeyOrder = old.isInKeyOrder && changes.allSatisfy { $0.name.count <= ZnodeKey.hashedPrefixByteCount }
    }

    private func copy(_ positions: Range<Int>, to target: ByteBuilder, _ ends: inout [UInt32]) {
        let (start, end) = (offsets[positions.lowerBound], offsets[positions.upperBound])
        let (shift, first) = (UInt32(target.count) &- start, ends.count)
        target.append(bytes.extracting(Int(start)..<Int(end)))
        ends += offsets[positions.lowerBound + 1..<positions.upperBound + 1]
        for index in first..<ends.count { ends[index] &+= shift }
    }

    var count: Int { offsets.count - 1 }
    package var byteCount: Int { encoded.count }
    /// Includes `sharedCopy`.
    var memoryByteCount: Int { 2 * encoded.count + 4 * offsets.count }

    /// The encoded vector of names.
    package var bytes: RawSpan {
        @_lifetime(borrow self)
        get { encoded.bytes(0..<encoded.count, ownedBy: self) }
    }

    /// The same check that a scan of the children must pass.
    func matches(_ node: Znode) -> Bool { count == node.childCount && digest == node.childNamesDigest }

    @_lifetime(borrow self)
    func name(at position: Int) -> RawSpan {
        encoded.bytes(Int(offsets[position]) + 4..<Int(offsets[position + 1]), ownedBy: self)
    }

    /// The position of a name, or the empty range at which it would be inserted.
    func positions(of wanted: [UInt8]) -> Range<Int> {
        var (low, high) = (0, count)
        while low < high {
            let middle = (low + high) / 2
            if unsafe name(at: middle).precedes(wanted.span.bytes) { low = middle + 1 } else { high = middle }
        }
        guard low < count, unsafe name(at: low).equals(wanted.span.bytes) else { return low..<low }
        return low..<low + 1
    }

    func names(in range: ChildRange) -> [[UInt8]] {
        let start = range.after.map { positions(of: $0).upperBound } ?? 0
        let all = start..<max(start, range.before.map { positions(of: $0).lowerBound } ?? count)
        let selected = range.isDescending ? Array(all.suffix(range.limit).reversed()) : Array(all.prefix(range.limit))
        return selected.map { [UInt8](copying: name(at: $0)) }
    }
}
