import ZooKeeperWire

extension ZooKeeperServer {
    /// The extensions of the client protocol that this server supports now.
    var extensions: ExtensionList {
        var operations: [OpCode] = [.administer]
        operations.append(.childPage)
        return ExtensionList(operations)
    }
}
