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
    static let ttlMicroseconds: UInt64 = 900_000

    private var owner = 0
    private var children: Set<Int> = []
    private var createdTTLNumbers: Set<Int> = []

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
            // `ExpiryWatch` checks when the znode is deleted.
            return createdTTLNumbers.insert(number).inserted ? result == .ok : result == .ok || result == .nodeExists
        }
    }
}
