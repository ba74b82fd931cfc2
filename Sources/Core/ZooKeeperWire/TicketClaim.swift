internal import CoreTypes

/// The znodes for which a priority ticket holds back other writers. The article *ViewFormat* has its format.
package struct TicketClaim: Sendable {
    /// Sorted.
    private let entries: [ArraySlice<UInt8>]

    package static let separator = UInt8(ascii: "\n")

    package init(_ data: [UInt8] = []) {
        entries = data.split(separator: Self.separator).sorted { $0.lexicographicallyPrecedes($1) }
    }

    /// Whether a request would change a claimed znode or list of children.
    package func conflicts(with operation: OpCode, _ body: RawSpan) -> Bool {
        var operations = RequestOperations(operation, body: body)
        while let operation = operations.next() {
            let path = [UInt8](copying: body.extracting(operation.path))
            let siblings = TicketQueue.entry(forChildrenOf: Self.parent(of: path))
            let changed: [[UInt8]] =
                switch operation.effect {
                case .create: [path, siblings, Self.entry(forCreationOf: path)]
                case .delete, .deleteSubtree: [path, siblings]
                case .setData: [path]
                case .setACL, .check, .checkAbsence, .none: []
                }
            if changed.contains(where: contains) { return true }
        }
        return false
    }

    /// The entry that stands for a missing znode. It is no valid path.
    package static func entry(forCreationOf path: [UInt8]) -> [UInt8] { path + "/.".utf8 }

    package static func parent(of path: [UInt8]) -> [UInt8] {
        Array(path.prefix(max(path.lastIndex(of: UInt8(ascii: "/")) ?? 0, 1)))
    }

    private func contains(_ entry: [UInt8]) -> Bool {
        var (low, high) = (0, entries.count)
        while low < high {
            let middle = (low + high) / 2
            if entries[middle].lexicographicallyPrecedes(entry) { low = middle + 1 } else { high = middle }
        }
        return low < entries.count && entries[low].elementsEqual(entry)
    }
}
