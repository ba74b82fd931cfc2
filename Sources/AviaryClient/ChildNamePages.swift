public import AviaryCommon
internal import ZooKeeperWire

/// The names of a znode's children, one page at a time. See `ZooKeeperClient.childPages`.
public struct ChildNamePages: AsyncSequence, Sendable {
    let client: ZooKeeperClient
    let path: String

    /// An iterator that requests one page per call.
    public struct Iterator: AsyncIteratorProtocol {
        private let pages: ChildNamePages
        /// The last name, preceded by the earlier names that tie with it in the server's order.
        private var lastNames: [[UInt8]] = []
        private var isAtEnd = false

        init(_ pages: ChildNamePages) { self.pages = pages }

        /// Returns the next page, which is never empty, or nil at the end.
        ///
        /// - Throws: the same errors as `ZooKeeperClient.children`.
        public mutating func next(
            isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AviaryError) -> [String]? {
            if isAtEnd { return nil }
            var page = try await pages.client.childPage(of: pages.path, after: lastNames.last ?? [], limit: .max)
            if page == nil { page = remainder(of: try await pages.client.children(of: pages.path)) }
            guard let page, let last = page.names.last else {
                isAtEnd = true
                return nil
            }
            isAtEnd = page.isLast
            lastNames = (lastNames + page.names).filter { Self.key($0) == Self.key(last) }
            return page.names.map { String(decoding: $0, as: UTF8.self) }
        }

        /// Returns the names that no earlier page had, as the last page.
        private func remainder(of all: [String]) -> ChildPage {
            let (start, returned) = (Self.key(lastNames.last ?? []), Set(lastNames))
            let names = all.map { Array($0.utf8) }.filter {
                !$0.lexicographicallyPrecedes(start) && !returned.contains($0)
            }
            return ChildPage(names: names.sorted { $0.lexicographicallyPrecedes($1) }, isLast: true)
        }

        private static func key(_ name: [UInt8]) -> ArraySlice<UInt8> { name.prefix(ChildPage.orderedByteCount) }
    }

    /// Creates an iterator that starts at the first child.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}
