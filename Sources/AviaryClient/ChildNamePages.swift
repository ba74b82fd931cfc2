public import AviaryCommon
internal import ZooKeeperWire

/// The names of a znode's children, one page at a time. See `ZooKeeperClient.childPages`.
public struct ChildNamePages: AsyncSequence, Sendable {
    let client: ZooKeeperClient
    let path: String

    /// An iterator that usually requests one page per call.
    public struct Iterator: AsyncIteratorProtocol {
        private let pages: ChildNamePages
        /// The last name that the server has sent.
        private var cursor: [UInt8] = []
        /// The names that tie with `cursor`. They wait for the rest of their group; see `ChildScan`.
        private var tied: [[UInt8]] = []
        private var isAtEnd = false

        init(_ pages: ChildNamePages) { self.pages = pages }

        /// Returns the next page, which is never empty, or nil at the end.
        ///
        /// - Throws: the same errors as `ZooKeeperClient.children`.
        public mutating func next(
            isolation actor: isolated (any Actor)? = #isolation
        ) async throws(AviaryError) -> [String]? {
            while !isAtEnd {
                var names: [[UInt8]]
                if let page = try await pages.client.childPage(of: pages.path, after: cursor, limit: .max) {
                    (names, cursor, isAtEnd) = (tied + page.names, page.names.last ?? cursor, page.isLast)
                    tied = isAtEnd ? [] : names.filter(cursor.ties)
                    names.removeLast(tied.count)
                } else {
                    let all = try await pages.client.children(of: pages.path)
                    (names, isAtEnd) = (all.map { Array($0.utf8) }.filter(cursor.orderedPrefix.precedes), true)
                }
                if !names.isEmpty { return names.sortedNames }
            }
            return nil
        }
    }

    /// Creates an iterator that starts at the first child.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}

extension [[UInt8]] {
    var sortedNames: [String] { sorted { $0.precedes($1) }.map(String.init(utf8:)) }
}
