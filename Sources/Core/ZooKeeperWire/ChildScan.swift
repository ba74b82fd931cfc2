internal import CoreTypes

/// Collects a range of children in the byte order of their names, from pages in key order.
///
/// The two orders differ only among names that *tie*: they share their first 486 bytes. A scan therefore asks its source
/// for the names that tie with its start or its last result, in their own order. From a source that cannot supply those, it reads
/// them all and sorts them.
package struct ChildScan: Sendable {
    private let range: ChildRange
    /// The page to read next, or nil if `found` is complete.
    package private(set) var next: ChildRange?
    package private(set) var found = ViewedPage()
    /// The answers to `next.tie` so far.
    private var tied = ViewedPage()
    private var lastTiedPrefix: [UInt8]?

    private var count: Int { found.rows.count }

    /// - Parameter range: its bounds are names.
    package init(_ range: ChildRange) {
        self.range = range
        next = ChildRange(
            after: range.after.map { $0.mayTie ? $0.orderedPrefix : $0 },
            before: range.before.map { $0.mayTie ? $0.orderedPrefix + [.max] : $0 }, limit: range.limit,
            isDescending: range.isDescending, detail: range.detail)
        if let start = range.start, start.mayTie { askForNames(tiedWith: start) }
    }

    package mutating func add(_ page: ViewedPage) {
        if page.isOfTie, let tie = next?.tie { return add(page, of: tie) }
        next?.tie = nil
        let range = range
        var page = page
        if range.hasTiedBound { page.keepRows(where: range.contains) }
        found.append(rowsOf: page)
        if count >= range.limit || page.resumeKey == nil {
            if found.rows.contains(where: { $0.name.count > ChildPage.orderedByteCount }) {
                found.sortByName(descending: range.isDescending)
            }
            if count > range.limit { found.rows.removeLast(count - range.limit) }
        }
        guard let key = page.resumeKey, count < range.limit || key.mayTie && found.lastName?.ties(with: key) == true
        else { return next = nil }
        let limit = key.mayTie ? Int.max : range.limit - count
        next?.advance(past: key)
        next?.limit = limit
        if key.mayTie, key.orderedPrefix != lastTiedPrefix { askForNames(tiedWith: key) }
    }

    private mutating func askForNames(tiedWith name: [UInt8]) {
        let limit = range.limit - found.rows.count { !found.name(of: $0).ties(with: name) }
        guard limit > 0 else { return }
        tied = ViewedPage()
        lastTiedPrefix = name.orderedPrefix
        next?.tie = TiedRange(
            prefix: name.orderedPrefix, start: range.start, end: range.isDescending ? range.after : range.before,
            limit: limit)
    }

    private mutating func add(_ page: ViewedPage, of tie: TiedRange) {
        tied.append(rowsOf: page)
        if let name = page.resumeKey, page.rows.count < tie.limit {
            next?.tie?.start = name
            next?.tie?.limit -= page.rows.count
            return
        }
        // The names of this tie that were read in key order are an arbitrary part of it.
        found.keepRows { !$0.ties(with: tie.prefix + [0]) }
        found.append(rowsOf: tied)
        next?.tie = nil
        next?.advance(past: tie.prefix + [range.isDescending ? 0 : .max])
        let limit = range.limit - count
        next?.limit = limit
        if limit == 0 { add(ViewedPage()) }
    }
}

/// The first children, in the order of their names, among those that are longer than a prefix of 486 bytes and begin with it.
package struct TiedRange: Hashable, Sendable {
    package let prefix: [UInt8]
    /// The exclusive bounds, in the direction of the `ChildRange`.
    package fileprivate(set) var start: [UInt8]?
    package let end: [UInt8]?
    package fileprivate(set) var limit: Int
}

extension ChildRange {
    /// Whether the range may select other children by name than by key.
    package var hasTiedBound: Bool { after?.mayTie == true || before?.mayTie == true }
}

/// The order of znode names.
extension [UInt8] {
    package func precedes(_ other: [UInt8]) -> Bool { unsafe span.bytes.precedes(other.span.bytes) }

    /// A key that precedes this one. No name lies between the two, because none contains the bytes 0 and 255.
    package var lowerNeighbor: [UInt8] {
        guard let last, last > 0 else { return dropLast() }
        return dropLast() + [last - 1, .max]
    }

    /// Whether this name is so long that its key may sort differently.
    package var mayTie: Bool { count > ChildPage.orderedByteCount }

    package var orderedPrefix: [UInt8] { Array(prefix(ChildPage.orderedByteCount)) }

    package func ties(with other: [UInt8]) -> Bool { mayTie && other.mayTie && orderedPrefix == other.orderedPrefix }
}
