import Aviary
import AviaryClient
import ToolOutput

/// Deletes a subtree of any size. The timeout applies to each request, not to the whole deletion.
struct TreeRemoval {
    private let client: ZooKeeperClient
    private let server: ServerOptions
    private var progress = ProgressReporter()
    private(set) var count = 0

    /// The size of one transaction, far below a server's default limit for a request.
    private static let batchByteCount = 32_768
    /// The lists that are requested together, and the most names that each may have.
    private static let smallListCount = 128

    init(_ client: ZooKeeperClient, _ server: ServerOptions) {
        self.client = client
        self.server = server
    }

    /// Does nothing if the znode does not exist. Gives up if other clients keep creating children.
    mutating func delete(_ path: String) async throws {
        for isLastTry in [false, false, false, true] {
            do {
                if try await delete(leaves: [path], mayFail: !isLastTry) { return }
                try await deleteChildren(of: path)
            } catch let error as AviaryError where error.code == .noNode {
                return
            }
        }
    }

    private mutating func deleteChildren(of path: String) async throws {
        var pages = client.childPages(of: path).makeAsyncIterator()
        // Stop after as many children as there were at the start, in case another client keeps appending.
        var leftCount = Int(try await server.timed { [client] in try await client.exists(path) }?.childCount ?? 0)
        while leftCount > 0, let names = try await server.timed({ try await pages.next() }) {
            try await delete(all: names.map { Self.child($0, of: path) })
            leftCount -= names.count
        }
    }

    private static func child(_ name: String, of path: String) -> String { (path == "/" ? "/" : path + "/") + name }

    /// Deletes subtrees level by level, so that small directories share their transactions.
    private mutating func delete(all paths: [String]) async throws {
        let longest = paths.lazy.map(\.utf8.count).max() ?? 0
        for batch in paths.pages(of: max(Self.batchByteCount / (longest + 20), 1)).map(Array.init) {
            if try await delete(leaves: batch, mayFail: true) { continue }
            for parents in batch.pages(of: Self.smallListCount) {
                var children: [String] = []
                for (parent, names) in await smallLists(of: parents) {
                    guard let names else {
                        do { try await deleteChildren(of: parent) } catch let error as AviaryError
                            where error.code == .noNode
                        {}
                        continue
                    }
                    children += names.map { Self.child($0, of: parent) }
                }
                try await delete(all: children)
            }
            if try await delete(leaves: batch, mayFail: true) { continue }
            for path in batch { try await delete(path) }
        }
    }

    /// The children of each znode; nil if they are many. Omits a znode that cannot be read, whose deletion then reports the cause.
    private func smallLists(of paths: ArraySlice<String>) async -> [(parent: String, names: [String]?)] {
        await withTaskGroup(of: (parent: String, names: [String]?)?.self) { [client, timeout = server.timeout] group in
            for path in paths {
                group.addTask {
                    try? await MetadataStore.withTimeout(.seconds(timeout)) {
                        guard let count = try await client.exists(path)?.childCount, count > 0 else {
                            return (path, [])
                        }
                        return (path, count > Self.smallListCount ? nil : try await client.children(of: path))
                    }
                }
            }
            return await group.reduce(into: []) { if let list = $1 { $0.append(list) } }
        }
    }

    /// Returns false, and deletes nothing, if one of the znodes has children or is already gone.
    private mutating func delete(leaves paths: [String], mayFail: Bool) async throws -> Bool {
        var transaction = Transaction()
        for path in paths { transaction.delete(path) }
        do {
            _ = try await server.timed { [client] in try await client.commit(transaction) }
        } catch let error as AviaryError where mayFail && (error.code == .notEmpty || error.code == .noNode) {
            return false
        }
        count += paths.count
        progress.note("deleting", UInt64(count), of: nil, "znodes")
        return true
    }
}

extension Array {
    /// Splits the array into slices of at most `size` elements.
    func pages(of size: Int) -> [ArraySlice<Element>] {
        stride(from: 0, to: count, by: size).map { self[$0...].prefix(size) }
    }
}
