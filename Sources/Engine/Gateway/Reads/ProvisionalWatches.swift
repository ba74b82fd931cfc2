internal import CoreTypes

/// The child watches that a connection has only because of large lists in progress. A list that fails leaves no watch.
///
/// Lists finish in order, so the last list of a path decides, unless another read has confirmed the watch.
struct ProvisionalWatches {
    /// The last list that has asked for each watch.
    private var lists: [[UInt8]: UInt64] = [:]
    private var lastList: UInt64 = 0

    /// Returns the ID of a new list.
    mutating func begin() -> UInt64 {
        lastList += 1
        return lastList
    }

    /// - Parameter isNew: the connection does not have this watch yet.
    mutating func add(_ path: [UInt8], isNew: Bool) {
        if isNew || lists[path] != nil { lists[path] = lastList }
    }

    mutating func confirm(_ path: RawSpan) {
        if !lists.isEmpty { lists[[UInt8](copying: path)] = nil }
    }

    /// Returns the paths whose watches must be removed.
    mutating func finish(_ list: UInt64, succeeded: [[UInt8]]) -> [[UInt8]] {
        for path in succeeded { lists[path] = nil }
        let failed = lists.filter { $0.value == list }.map(\.key)
        for path in failed { lists[path] = nil }
        return failed
    }
}
