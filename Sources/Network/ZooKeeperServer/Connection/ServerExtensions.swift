import ReplicaEngine
import ZooKeeperWire

extension ZooKeeperServer {
    /// The extensions of the client protocol that this server supports now.
    var extensions: ExtensionList {
        var operations: [OpCode] = [.administer]
        operations.append(.childPage)
        if engine.journal?.options.keepsChanges == true { operations.append(.changePage) }
        operations += [.openView, .closeView, .viewZnode, .viewChildren]
        return ExtensionList(operations)
    }
}
