package import ZooKeeperWire

extension ErrorCode {
    /// A short description of the code. These are also the values of the JSON field `result`, so they must not change.
    package var words: String {
        switch self {
        case .ok: "ok"
        case .noNode: "no such znode"
        case .nodeExists: "exists already"
        case .badVersion: "another version"
        case .notEmpty: "has children"
        case .noAuth: "not allowed"
        case .noChildrenForEphemerals: "ephemerals have no children"
        case .invalidACL: "not an access list"
        case .badArguments: "bad arguments"
        case .sessionExpired: "the session was gone"
        case .sessionMoved: "the session was elsewhere"
        case .connectionLoss: "an earlier command was missing"
        case .quotaExceeded: "beyond the quota"
        default: "error \(rawValue)"
        }
    }
}
