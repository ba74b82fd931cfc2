internal import CoreTypes
internal import ZnodeTree
internal import ZooKeeperWire

/// The driver's state for one watch of this process.
struct LocalWatch {
    let stream: WatchStream
    /// The session whose ACL identities filter the events; nil for the store's owner, who sees all of them.
    let guest: LocalSession?
}

extension ZnodeEvent {
    init(_ event: TreeEvent, path: RawSpan) {
        let kind: Kind =
            switch event.type {
            case .nodeCreated: .created
            case .nodeDeleted: .deleted
            case .nodeChildrenChanged: .childrenChanged
            default: .dataChanged
            }
        self.init(kind, path: String(decoding: [UInt8](copying: path), as: UTF8.self), zxid: event.zxid.wireValue)
    }
}
