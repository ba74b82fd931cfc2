import CoreTypes
import ZooKeeperWire

/// One contender in ZooKeeper's lock or leader election recipe. It creates a sequential ephemeral znode, and holds the
/// lock while that znode has the lowest number. Until then it watches its predecessor.
///
/// The znode's name contains the session ID, so the contender finds it again if the reply to its create was lost.
struct Recipe {
    enum Kind: String {
        /// The holder releases the lock after a while.
        case lock = "/lock"
        /// The holder leads until it loses its session.
        case election = "/election"
    }

    enum Request {
        case createParent
        case create(String)
        /// Lists the contenders. A holder also watches them, so that it receives events.
        case list(setsWatch: Bool)
        case watch(String)
        case delete(String)
    }

    let kind: Kind
    /// The next request; nil while the contender waits for an event or holds the lock.
    private var next: Request? = .list(setsWatch: false)
    /// The znode through which the contender holds the lock, and when it releases the lock.
    private var held: (path: String, until: SimulatedTime)?

    init(_ kind: Kind) { self.kind = kind }

    var isHolding: Bool { held != nil }

    /// Returns the request to send now. The caller must have none outstanding.
    mutating func takeRequest(at now: SimulatedTime) -> Request? {
        guard let (path, until) = held, kind == .lock, now >= until else { return next.take() }
        held = nil
        return .delete(path)
    }

    /// Called after a reconnection or a watch event.
    mutating func reconsider() { next = .list(setsWatch: isHolding) }

    mutating func answered(_ action: Action.Kind, _ error: ErrorCode) {
        if action != .exists || error != .ok { reconsider() }
    }

    /// - Parameters:
    ///   - names: the children of the parent znode; nil if it does not exist.
    ///   - until: when to release a lock that this list grants.
    mutating func listed(_ names: [String]?, session: SessionID, until: SimulatedTime) {
        guard !isHolding else { return }
        guard let names else { return next = .createParent }
        let prefix = "\(session.rawValue)-"
        let queue = names.sorted { $0.suffix(10) < $1.suffix(10) }
        guard let place = queue.firstIndex(where: { $0.hasPrefix(prefix) }) else {
            return next = .create("\(kind.rawValue)/\(prefix)")
        }
        guard place == 0 else { return next = .watch("\(kind.rawValue)/\(queue[place - 1])") }
        held = ("\(kind.rawValue)/\(queue[0])", until)
        reconsider()
    }
}

extension Recipe.Request {
    func action(of kind: Recipe.Kind, content: UInt64, paths: inout PathTable) -> Action {
        switch self {
        case .createParent: Action(.create, paths.number(of: kind.rawValue), content: content)
        case .create(let prefix):
            Action(.create, paths.number(of: prefix), content: content, isEphemeral: true, isSequential: true)
        case .list(let setsWatch): Action(.children, paths.number(of: kind.rawValue), setsWatch: setsWatch)
        case .watch(let path): Action(.exists, paths.number(of: path), setsWatch: true)
        case .delete(let path): Action(.delete, paths.number(of: path))
        }
    }
}
