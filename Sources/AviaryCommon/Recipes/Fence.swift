internal import ZooKeeperWire

/// Makes a write depend on the znodes of lock holders. The store checks them in the same transaction.
package struct Fence: Sendable {
    let paths: [String]

    /// - Parameter send: commits a transaction as it is.
    package nonisolated(nonsending) func commit(
        _ transaction: Transaction,
        with send: nonisolated(nonsending) (Transaction) async throws(AviaryError) -> [Transaction.Outcome]
    ) async throws(AviaryError) -> [Transaction.Outcome] {
        do throws(AviaryError) {
            return Array(try await send(transaction.checking(paths)).dropFirst(paths.count))
        } catch {
            let missing = paths.first { error.message == AviaryError(ErrorCode.noNode, path: $0).message }
            throw missing.map(Self.lost) ?? error
        }
    }

    nonisolated(nonsending) func check(in transaction: WriteTransaction) async throws(AviaryError) {
        for path in paths where try await !transaction.exists(path) { throw Self.lost(path) }
    }

    /// A multi cannot set an ACL. Instead, the write depends on an ACL version that was current while the locks were held, so it
    /// never replaces the ACL of a later holder.
    ///
    /// - Parameter send: sets the ACL if it has a version.
    package nonisolated(nonsending) func setACL(
        of path: String, version: Int32?, in store: some CoordinationStore,
        with send: nonisolated(nonsending) (Int32) async throws(AviaryError) -> NodeStat
    ) async throws(AviaryError) -> NodeStat {
        while true {
            guard let seen = try await store.statUnvalidated(path)?.aclVersion else {
                throw AviaryError(ErrorCode.noNode, path: path)
            }
            _ = try await commit(Transaction()) { checks throws(AviaryError) in try await store.commit(checks) }
            do throws(AviaryError) {
                return try await send(version ?? seen)
            } catch {
                guard error.code == .badVersion, version == nil else { throw error }
            }
        }
    }

    private static func lost(_ path: String) -> AviaryError {
        AviaryError(.sessionExpired, "\(path.short): not written, because the lock is no longer held; acquire it again")
    }
}

extension [Transaction.Outcome] {
    /// The result of a transaction of one create or set.
    package func onlyResult(at path: String) throws(AviaryError) -> (path: String, stat: NodeStat) {
        switch first {
        case .created(let path, let stat): (path, stat)
        case .set(let stat): (path, stat)
        default: throw AviaryError(.system, "\(path.short): the reply has no result")
        }
    }
}
