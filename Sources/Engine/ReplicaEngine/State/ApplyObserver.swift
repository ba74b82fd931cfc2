package import CoreTypes
package import ZnodeTree

/// Is notified of every slot that a replica applies. Used by the audit log, and by the simulator to compare replicas.
package protocol ApplyObserver: AnyObject {
    /// Called after a slot is applied, and before the results of its last step are delivered.
    ///
    /// - Parameters:
    ///   - proposal: empty for a no-op.
    ///   - output: the results of all commands in the slot, including those from other replicas.
    func applied(_ slot: Slot, proposal: RawSpan, lastZxid: Zxid, output: ApplyOutput)

    /// Called after each step of a slot, and before its results are delivered.
    ///
    /// - Parameter commands: the indexes of the commands that the step has executed.
    func executed(_ commands: Range<Int32>, of proposal: RawSpan, output: ApplyOutput)

    /// Does a bounded part of the work that `executed` has left. The results wait until this returns true.
    func continueWork(_ output: ApplyOutput) -> Bool
}

extension ApplyObserver {
    /// The default for observers of steps.
    package func applied(_ slot: Slot, proposal: RawSpan, lastZxid: Zxid, output: ApplyOutput) {}

    /// The default for observers of whole slots.
    package func executed(_ commands: Range<Int32>, of proposal: RawSpan, output: ApplyOutput) {}

    /// The default for observers of whole slots.
    package func continueWork(_ output: ApplyOutput) -> Bool { true }
}
