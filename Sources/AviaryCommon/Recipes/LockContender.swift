internal import CoreTypes

/// One session's attempt to acquire a `ZnodeLock`, as a state machine without I/O.
///
/// Invariant: it holds only after a list that has its own znode, and no earlier one that conflicts. Sequence numbers only grow,
/// so even a stale list proves that.
struct LockContender {
    /// What the shell must do next.
    enum Step: Equatable {
        case createParent
        /// Create the contender's sequential ephemeral znode.
        case create
        case list(syncsFirst: Bool)
        /// Wait until this sibling changes.
        case watch(String)
        case hold
        /// The contender's znode is gone.
        case fail
    }

    /// A holder or waiter, parsed from the name of its znode.
    struct Place {
        let name: String
        let isShared: Bool
        /// The sequence number, which wraps around on overflow.
        private let number: Int32

        private init?(_ name: String, isShared: Bool) {
            guard let range = name.firstRange(of: LockContender.marker(isShared: isShared)),
                let number = Int32(name[range.upperBound...])
            else { return nil }
            self.name = name
            self.isShared = isShared
            self.number = number
        }

        static func queue(of names: [String]) -> [Place] {
            names.compactMap { Place($0, isShared: false) ?? Place($0, isShared: true) }.sorted {
                $0.number &- $1.number < 0
            }
        }
    }

    private(set) var step = Step.create
    private var name: String?

    static func marker(isShared: Bool) -> String { isShared ? "__rlock__" : "__lock__" }

    /// - Parameter name: nil if the parent is missing.
    mutating func created(_ name: String?) {
        invariant(step == .create && self.name == nil, "a contender has two znodes")
        self.name = name
        step = name == nil ? .createParent : .list(syncsFirst: false)
    }

    /// Called after `createParent` and `watch`.
    mutating func proceed() { step = name == nil ? .create : .list(syncsFirst: false) }

    /// - Parameter mayBeStale: the session may use a server that is ahead of the one that sent the list.
    mutating func listed(_ names: [String], isSessionOpen: Bool, mayBeStale: Bool) {
        guard case .list(let hasSynced) = step else {
            invariantBroken("a list that no contender asked for", #fileID, #line)
        }
        let queue = Place.queue(of: names)
        guard isSessionOpen, let own = queue.firstIndex(where: { $0.name == name }) else {
            step = isSessionOpen && mayBeStale && !hasSynced ? .list(syncsFirst: true) : .fail
            return
        }
        step = queue[..<own].last { !queue[own].isShared || !$0.isShared }.map { .watch($0.name) } ?? .hold
    }
}
