internal import CoreTypes

/// Collects a range of children in the byte order of their names, from pages in key order.
///
/// The two orders differ only among names that *tie*: they share their first 486 bytes. A scan therefore reads all names
/// that tie with a bound or with its last result, and sorts them.
package struct ChildScan: Sendable {
    private let range: ChildRange
    /// The page to read next, or nil if `children` is complete.
    package private(set) var next: ChildRange?
    package private(set) var children: [(name: [UInt8], znode: ViewedZnode?)] = []

    /// - Parameter range: its bounds are names.
    package init(_ range: ChildRange) {
        self.range = range
        next = ChildRange(
            after: range.after.map { $0.mayTie ? $0.orderedPrefix : $0 },
            before: range.before.map { $0.mayTie ? $0.orderedPrefix + [.max] : $0 }, limit: range.limit,
            isDescending: range.isDescending, detail: range.detail)
    }

    package mutating func add(_ page: ViewedPage) {
        let range = range
        if range.hasTiedBound {
            children += page.children.lazy.filter { range.contains(key: $0.name) }
        } else if children.isEmpty {
            children = page.children
        } else {
            children += page.children
        }
        if children.count >= range.limit || page.resumeKey == nil {
            if children.contains(where: { $0.name.mayTie }) { children.sort { range.isOrdered($0.name, $1.name) } }
            if children.count > range.limit { children.removeLast(children.count - range.limit) }
        }
        guard let key = page.resumeKey, children.count < range.limit || children.last?.name.ties(with: key) == true
        else { return next = nil }
        let limit = key.mayTie ? Int.max : range.limit - children.count
        next?.advance(past: key)
        next?.limit = limit
    }
}

extension ChildRange {
    /// Whether the range may select other children by name than by key.
    package var hasTiedBound: Bool { after?.mayTie == true || before?.mayTie == true }
}

/// The order of znode names.
extension [UInt8] {
    package func precedes(_ other: [UInt8]) -> Bool { unsafe span.bytes.precedes(other.span.bytes) }

    /// Whether this name is so long that its key may sort differently.
    package var mayTie: Bool { count > ChildPage.orderedByteCount }

    package var orderedPrefix: [UInt8] { Array(prefix(ChildPage.orderedByteCount)) }

    package func ties(with other: [UInt8]) -> Bool { mayTie && other.mayTie && orderedPrefix == other.orderedPrefix }
}
