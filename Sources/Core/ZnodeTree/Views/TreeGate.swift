internal import CoreTypes

/// A reader's access to a tree that other threads read and change (article *ParallelReads*).
package protocol TreeGate: AnyObject {
    /// Runs `body` while no thread changes the tree. It must not wait for the disk.
    func share(_ body: (borrowing ZnodeTree) -> Void)
    /// Runs `body` while no other thread sees the tree. A large command may be half done, so `body` may change only caches.
    func exclude(_ body: (inout ZnodeTree) -> Void)
}

/// The memory of one reader, which one thread at a time uses.
package final class ReaderCaches {
    // The gate guards these two, because the writer clears them.
    @safe @exclusivity(unchecked) var store: (any ZnodeBaseReader)?
    @safe @exclusivity(unchecked) var paths = PathCache()

    let excerpt = DeltaExcerpt()
    let row = ZnodeBuffer()
    let key = ByteBuilder(capacity: ZnodeKey.byteCountMax)
    /// The names and data of the page that is being read.
    let page = ByteBuilder(capacity: 0)
    /// False if a lookahead has already loaded the pages that the reads need.
    let loadsPages: Bool

    /// Buffers that have grown beyond this size are freed at their next use.
    static let keptByteCountMax = 1 << 20

    package init(loadsPages: Bool = true) { self.loadsPages = loadsPages }

    /// Releases the state of the store, which the tree has left.
    package func leaveStore() { store = nil }

    /// Forgets the IDs of a tree that was replaced.
    package func leaveTree() {
        store = nil
        paths.removeAll()
    }

    /// A state of the store that completes the tree's present deltas. It stays readable after the gate is left.
    func store(below tree: borrowing ZnodeTree) throws(StorageFault) -> any ZnodeBaseReader {
        if let store { return store }
        let made = tree.reader is ClosedReader ? ClosedReader() : try tree.makeReader()
        made.stopSharing()
        store = made
        return made
    }
}

/// The gate of a caller that has the tree to itself.
@safe final class OpenGate: TreeGate {
    let caches = ReaderCaches(loadsPages: false)
    /// Set during `ZnodeTree.read`.
    var tree: UnsafeMutablePointer<ZnodeTree>?

    func share(_ body: (borrowing ZnodeTree) -> Void) { if let tree = unsafe tree { unsafe body(tree.pointee) } }
    func exclude(_ body: (inout ZnodeTree) -> Void) { if let tree = unsafe tree { unsafe body(&tree.pointee) } }
}

/// When the paths that readers may have cached were last deleted. Paths share the counters, so a deletion also invalidates
/// some other paths.
struct PathRemovals {
    /// The number of deletions so far.
    private(set) var clock: UInt64 = 0
    private var times = InlineArray<256, UInt64>(repeating: 0)

    /// - Parameter hash: `hash64` of the path.
    @inline(__always)
    func time(ofHash hash: UInt64) -> UInt64 { times[Int(hash >> 56)] }

    @inline(__always)
    mutating func note(hash: UInt64) {
        clock += 1
        times[Int(hash >> 56)] = clock
    }

    mutating func noteAll() {
        clock += 1
        times = InlineArray(repeating: clock)
    }
}
