package import CoreTypes

/// An array of the watched paths and their watchers. It is stored in chunks, so that a change copies only one chunk
/// while another thread reads an earlier copy.
package struct WatchSets: Sendable {
    private var chunks: [[WatchSet]] = []
    private(set) var count = 0

    private static var chunkLength: Int { 256 }

    subscript(index: Int) -> WatchSet {
        _read { yield chunks[index / Self.chunkLength][index % Self.chunkLength] }
        _modify { yield &chunks[index / Self.chunkLength][index % Self.chunkLength] }
    }

    mutating func append(_ set: WatchSet) {
        if count.isMultiple(of: Self.chunkLength) { chunks.append([]) }
        chunks[count / Self.chunkLength].append(set)
        count += 1
    }

    /// Calls `body` with every watched path and its distinct watchers, which can include closed attachments.
    package func forEachPath(_ body: (_ path: [UInt8], _ watchers: [AttachmentID]) -> Void) {
        var all = FiredWatches()
        for set in chunks.joined() where !set.isEmpty {
            all.removeAll()
            for kind in WatchKind.allCases { all.add(set[kind]) }
            all.settle()
            body(set.path, all.watchers)
        }
    }
}
