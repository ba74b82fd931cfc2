package import AviaryCommon
package import CoreTypes
package import ReplicaEngine
internal import Synchronization
package import ZnodeTree
internal import ZooKeeperWire

extension MetadataStore: EmbeddedEngine {
    package func openTree() throws(AviaryError) -> SharedTree {
        if isClosed.load(ordering: .acquiring) { throw .closed }
        return tree
    }

    package func openView(in tree: inout ZnodeTree) -> TreeView { viewLimits.open(in: &tree) }

    package func submit(
        _ body: ByteBuilder, as tracked: TrackedWrite, isReadOnly: Bool, mayBlock: Bool, afterQueueing: () -> Void
    ) async throws(AviaryError) -> ResultBody {
        let isLimited = CallLimit.isSet
        var shouldYield = false
        func submit(_ waiter: WriteCompletion) {
            shouldYield = driver.submit(
                kind: OpCode.multi.rawValue, session: own, completion: tracked.completion(resuming: waiter),
                mayDrive: mayBlock && !isLimited, body: { $0.append(body.bytes) }, afterQueueing: afterQueueing)
        }
        let outcome: WriteOutcome?
        if isLimited || isReplica {
            outcome = await LimitedCall.run(grace: CallLimit.writeGrace, holding: own) { submit(.limited($0)) }
        } else {
            outcome = .some(await withUnsafeContinuation { submit(.writer($0)) })
        }
        if shouldYield { await driver.yield() }
        if case .applied = outcome { await driver.staleness?.awaitConfirmation() }
        if outcome == nil, isReadOnly { throw CallLimit.error("transaction") }
        if case .applied(.marshallingError, _) = outcome { throw .transactionsNeedUpgrade }
        return try (outcome ?? .unknown("no result has arrived yet, and \(CallLimit.reason)")).body(of: "transaction")
    }
}
