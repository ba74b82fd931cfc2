package import CoreTypes
internal import Synchronization
package import ZnodeTree

/// The tree and the lock that guards it. The engine applies slots under the lock, and readers on other threads read
/// under it.
///
/// A reader holds the lock only while it searches the deltas. On a miss, it releases the lock, and then reads the store
/// through the view that it obtained under the lock.
package final class SharedTree: @unchecked Sendable {
    // Sendable because `tree` is touched only while `lock` is held.
    private let lock = Mutex<Void>(())
    // Swift's runtime exclusivity checks are disabled, because the lock already prevents overlapping accesses.
    @safe @exclusivity(unchecked) private var tree: ZnodeTree

    package init(_ tree: consuming ZnodeTree) { self.tree = tree }

    /// Runs `body` while no other thread sees or changes the tree.
    ///
    /// - Parameter body: must not block, and must not let the tree escape.
    package func withLock<Result, Failure: Error>(
        _ body: (inout ZnodeTree) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try lock.withLock { _ throws(Failure) in try body(&tree) }
    }

    /// Calls `ZnodeTree.getData` under the lock. This avoids calling the unspecialized generic `withLock` from another
    /// module, which costs as much as the read itself.
    package func getData(_ path: RawSpan, identities: RawSpan, into bytes: ByteBuilder) throws(TreeFailure) -> Int {
        try lock.withLock { _ throws(TreeFailure) in try tree.getData(path, identities: identities, into: bytes) }
    }

    /// Replaces the tree, while readers wait. If `body` throws, the old tree stays.
    package func replace<Failure: Error>(with body: (inout ZnodeTree) throws(Failure) -> ZnodeTree) throws(Failure) {
        try lock.withLock { _ throws(Failure) in tree = try body(&tree) }
    }
}
