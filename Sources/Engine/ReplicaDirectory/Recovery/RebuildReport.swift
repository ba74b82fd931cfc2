internal import SystemPackage

/// The outcome of a rebuild, for the operator.
package struct RebuildReport: Sendable, CustomStringConvertible {
    /// What the checks before the rebuild have shown about the writes.
    enum Completeness { case complete, doubtfulEnd, completedByPeers }

    let cause: String
    let base: RebuildBase
    let completeness: Completeness
    /// Where the old store is kept.
    let oldStore: FilePath?
    /// False once a replay has not confirmed the results in the journal.
    package var isConfirmed = true

    package var description: String {
        let kept = oldStore.map { "; the old store is kept as \($0)" } ?? ""
        let source: String
        switch base {
        case .snapshot(let path, _): source = "\(path) and the log after it"
        case .log: source = "the log, which has every slot and is replayed from the first one"
        case .peers: return "\(cause); the store is now empty, and will be filled from the other servers\(kept)"
        }
        let verdict =
            switch completeness {
            case .complete: isConfirmed ? ", and nothing is missing" : ""
            case .doubtfulEnd: ", and the log's last writes cannot be verified"
            case .completedByPeers: ""
            }
        return "\(cause); the store was rebuilt from \(source)\(verdict)\(kept)"
    }
}
