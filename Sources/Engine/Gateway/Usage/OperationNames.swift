package import ZooKeeperWire

extension OpCode {
    /// As ZooKeeper's `Request.op2String` names it.
    package var shortName: String {
        switch self {
        case .create: "CREA"
        case .delete: "DELE"
        case .exists: "EXIS"
        case .getData: "GETD"
        case .setData: "SETD"
        case .getACL: "GETA"
        case .setACL: "SETA"
        case .getChildren: "GETC"
        case .getChildren2: "GETC"
        case .sync: "SYNC"
        case .ping: "PING"
        case .multi: "MULT"
        case .multiRead: "MULTR"
        case .create2: "CREA"
        case .createContainer: "CREC"
        case .createTTL: "CRTT"
        case .closeSession: "CLOS"
        case .setWatches: "SETW"
        case .setWatches2: "SETW"
        case .auth: "AUTH"
        default: "OP\(rawValue)"
        }
    }
}
