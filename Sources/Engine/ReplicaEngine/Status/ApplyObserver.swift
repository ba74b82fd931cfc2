package import CoreTypes
package import ZnodeTree

/// Is notified of every slot that a replica applies. Used by the audit log, and by the simulator to compare replicas.
package protocol ApplyObserver: AnyObject {
    /// Called after a slot is applied, and before its results are delivered.
    ///
    /// - Parameters:
    ///   - proposal: empty for a no-op.
    ///  - output: the results of all commands in the slot, including those from other replicas.
    func applied(_ slot: Slot, proposal: RawSpan, lastZxid: Zxid, output: ApplyOutput)
}
