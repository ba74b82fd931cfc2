internal import CoreTypes

/// The layer below the deltas: the znodes as of the last checkpoint.
///
/// The LMDB store implements this protocol. `ModelZnodeBase` implements it for tests and simulation.
package protocol ZnodeBase: AnyObject, Sendable {
    /// A reader of the newest committed state.
    func makeReader() throws(StorageFault) -> any ZnodeBaseReader
}

/// A consistent view of the znodes in the last checkpoint (`ZnodeBase`), used by one thread at a time.
///
/// Callers pass each znode name in the form used in storage keys (`ZnodeKey`), which has a bounded length, so the
/// reader needs no special handling of long names. Each row's checksum is verified before the row is used, and
/// corruption throws `StorageFault`.
package protocol ZnodeBaseReader: AnyObject {
    /// Reads one znode.
    ///
    /// - Parameters:
    ///   - keyName: the name in its key form, at most `Limits.inlineNameByteCountMax` bytes.
    ///   - includingLargeData: whether to read data larger than `Limits.inlineDataByteCountMax` and verify its hash.
    ///     Otherwise the buffer's `isDataLeftOut` is set for such data.
    ///   - buffer: receives the znode. It is cleared even if the znode does not exist.
    /// - Returns: whether the znode exists.
    func read(
        parent: NodeID, keyName: RawSpan, includingLargeData: Bool, into buffer: ZnodeBuffer
    ) throws(StorageFault) -> Bool

    /// Calls `body` with the rows of all children of a znode in key order, until it returns false.
    ///
    /// - Parameters:
    ///   - keyName: iteration starts after this name, which need not exist. Pass an empty name to start at the first
    ///     child.
    ///   - body: receives the name in its key form and the row's unverified value (`ZnodeRow.decode` verifies the
    ///     checksum). Both are valid only during the call.
    func forEachChild(
        of parent: NodeID, after keyName: RawSpan,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault)

    /// Like `forEachChild`, but also passes the tombstones of deleted children, whose values are empty.
    ///
    /// - Parameter end: the exclusive upper bound; nil for none.
    func forEachRow(
        below parent: NodeID, after keyName: RawSpan, before end: [UInt8]?,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault)

    /// Returns candidates for the last children before a key, or before the end for nil, in any order. The keys of
    /// deleted children may be among them. No child is missing from the span of the highest `count` distinct keys.
    func lastKeyNames(of parent: NodeID, before keyName: [UInt8]?, count: Int) throws(StorageFault) -> [[UInt8]]

    /// Counts the rows in runs that `forEachChild` must merge or skip, and stops at `countMax`.
    func unmergedRowCount(below parent: NodeID, countMax: Int) -> Int

    /// Counts the tombstones that `forEachChild` would skip, until `continues` returns false for a child's key or the
    /// count reaches `countMax`.
    func tombstoneCount(below parent: NodeID, after: RawSpan, countMax: Int, continues: (RawSpan) -> Bool) -> Int

    /// Calls `body` with all system rows (rows that hold metadata rather than znodes) whose key begins with `prefix`,
    /// in key order. The spans are valid during the call only.
    func forEachSystemRow(
        prefix: [UInt8], _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Void
    ) throws(StorageFault)

    /// Whether a scan compares each page with a checksum, so that its keys need no check of their rows.
    var verifiesPages: Bool { get }

    /// Moves this reader to the newest committed state.
    func renew() throws(StorageFault)

    /// Copies the small objects that this reader shares with others. Their reference counts would serialize parallel reads.
    func stopSharing()

    /// Sets `coldPage` of the lookups that would wait for the disk. Does not wait itself.
    func probe(_ list: inout LookupList)

    /// Reads the missing pages of all lookups in parallel, and waits for them. May reorder the lookups.
    func loadPages(of list: inout LookupList)
}

/// A store in memory has no runs, and never waits for the disk.
extension ZnodeBaseReader {
    package func forEachRow(
        below parent: NodeID, after keyName: RawSpan, before end: [UInt8]?,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        try forEachChild(of: parent, after: keyName) { keyName, value throws(StorageFault) in
            if let end, unsafe !keyName.precedes(end.span.bytes) { return false }
            return try body(keyName, value)
        }
    }

    package var verifiesPages: Bool { false }
    package func unmergedRowCount(below parent: NodeID, countMax: Int) -> Int { 0 }
    package func tombstoneCount(below parent: NodeID, after: RawSpan, countMax: Int, continues: (RawSpan) -> Bool)
        -> Int
    { 0 }
    package func stopSharing() {}
    package func probe(_ list: inout LookupList) {}
    package func loadPages(of list: inout LookupList) {}
}

/// The reader of a closed tree. Every operation throws a fault.
final class ClosedReader: ZnodeBaseReader {
    private var fault: StorageFault {
        StorageFault("the store is closed", at: "this process", remedy: "open it again")
    }

    func read(
        parent: NodeID, keyName: RawSpan, includingLargeData: Bool, into buffer: ZnodeBuffer
    ) throws(StorageFault) -> Bool {
        throw fault
    }

    func forEachChild(
        of parent: NodeID, after keyName: RawSpan,
        _ body: (_ keyName: RawSpan, _ value: RawSpan) throws(StorageFault) -> Bool
    ) throws(StorageFault) {
        throw fault
    }

    func forEachSystemRow(
        prefix: [UInt8], _ body: (_ key: RawSpan, _ value: RawSpan) throws(StorageFault) -> Void
    ) throws(StorageFault) {
        throw fault
    }

    func lastKeyNames(of parent: NodeID, before keyName: [UInt8]?, count: Int) throws(StorageFault) -> [[UInt8]] {
        throw fault
    }

    func renew() throws(StorageFault) { throw fault }
}

/// The store could not be read or is corrupt. A fault is never the result of an operation on a znode.
///
/// If apply throws a fault, the current command has changed nothing, and the engine permanently stops applying
/// commands. Callers must not treat a fault as "no such znode".
package struct StorageFault: Error, Equatable, Sendable, CustomStringConvertible {
    /// The failure, for example `row checksum does not match`.
    package var what: String
    /// The affected file and key.
    package var location: String
    /// The action that the operator should take.
    package var remedy: String

    package init(
        _ what: String, at location: String,
        remedy: String = "rebuild the store from the newest snapshot and the log: aviaryctl rebuild"
    ) {
        self.what = what
        self.location = location
        self.remedy = remedy
    }

    package var description: String { "\(what), at \(location); \(remedy)" }
}
