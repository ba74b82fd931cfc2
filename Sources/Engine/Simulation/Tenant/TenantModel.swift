import CoreTypes
import ZooKeeperWire

/// The sequential model of the subtree `/t`, which has a znode with an ACL, a subtree with a hard quota, and TTL znodes.
struct TenantModel {
    enum Request: Equatable {
        case write(user: Int)
        /// `user` replaces the ACL of `/t/guarded` with one that grants access only to the user `owner`.
        case setACL(user: Int, owner: Int)
        case createUnderQuota(Int)
        case deleteUnderQuota(Int)
        case createWithTTL(Int)
    }

    /// The hard quota on the number of znodes in `/t/limited`, counting `/t/limited` itself.
    static let znodeCountMax = 4
    static let ttlMilliseconds: Int64 = 300

    private var owner = 0
    private var children: Set<Int> = []
    /// When each TTL znode was last created.
    private var creationTimes: [Int: Int64] = [:]
    /// The replicated time in milliseconds: the highest leader timestamp of the slots applied so far. It never
    /// decreases.
    private var time: Int64 = 0

    mutating func advance(to stamp: WallClockTime) { time = max(time, stamp.rawValue) }

    /// Whether a TTL znode may be deleted.
    func isExpired(_ number: Int) -> Bool { creationTimes[number].map { time - $0 > Self.ttlMilliseconds } ?? true }

    /// Executes a request on the model and compares the outcome with the cluster's `result`.
    ///
    /// - Returns: whether the model allows that result.
    mutating func execute(_ request: Request, result: ErrorCode) -> Bool {
        switch request {
        case .write(let user): return result == (user == owner ? .ok : .noAuth)
        case .setACL(let user, let newOwner):
            guard user == owner else { return result == .noAuth }
            owner = newOwner
            return result == .ok
        case .createUnderQuota(let number):
            if children.contains(number) { return result == .nodeExists }
            if children.count + 1 == Self.znodeCountMax { return result == .quotaExceeded }
            children.insert(number)
            return result == .ok
        case .deleteUnderQuota(let number): return result == (children.remove(number) == nil ? .noNode : .ok)
        case .createWithTTL(let number):
            // A TTL znode that has expired still exists until the leader deletes it, so `nodeExists` is allowed for any
            // znode that was ever created.
            guard result == .ok else { return result == .nodeExists && creationTimes[number] != nil }
            defer { creationTimes[number] = time }
            return isExpired(number)
        }
    }
}
