package import ReplicaDirectory

/// The acknowledged writes that a tree may lack. Every command that produces a tree passes its source's omissions to
/// `require`, before it changes anything.
package struct Omissions: Sendable {
    /// One description for each loss.
    package private(set) var losses: [String] = []
    /// What the tree lacks although the operator has not asked for it.
    package var notes: [String] = []
    /// Where a source ends that is complete in itself, but whose cluster may have run on.
    package var end: String?
    private var remedies: [String] = []

    /// Keeps a refusal readable.
    private static let namedCountMax = 10

    package init() {}

    /// - Parameter remedy: how to get the complete tree instead.
    package mutating func add(_ loss: String, remedy: String? = nil) {
        losses.append(loss)
        if let remedy { remedies.append(remedy) }
    }

    /// Throws unless nothing is missing, or the operator has accepted the loss. The caller must then report all `losses`.
    ///
    /// - Parameter otherwise: the way forward without a complete source.
    package func require(accepted isLossy: Bool, otherwise: String = "pass --lossy to accept the loss")
        throws(EngineError)
    {
        if losses.isEmpty || isLossy { return }
        let ways = remedies + [otherwise]
        var named = Array(losses.prefix(Self.namedCountMax))
        if losses.count > named.count { named.append("\(losses.count - named.count) more") }
        throw EngineError(
            .damaged, "the result would lack \(named.joined(separator: ", and ")); \(ways.joined(separator: ", or "))")
    }
}
