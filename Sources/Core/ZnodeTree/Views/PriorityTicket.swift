package import CoreTypes
package import ZooKeeperWire

/// A ticket in the `TicketQueue`.
package struct PriorityTicket {
    /// The zxid of its creation.
    package let zxid: Int64
    package let session: SessionID
    private let name: [UInt8]

    private static let parent = Array(TicketQueue.parent.utf8)

    package static func all(in tree: inout ZnodeTree) -> [PriorityTicket] {
        guard tree.ephemeralCount > 0 else { return [] }
        let parent = parent
        // `config` and `quota` always exist.
        guard (unsafe try? tree.znode(at: parent.span.bytes))?.childCount ?? 0 > 2 else { return [] }
        let (prefix, owner) = (Array(TicketQueue.prefix.utf8), Identities.owner)
        var tickets: [PriorityTicket] = []
        _ = unsafe try? tree.forEachChild(of: parent.span.bytes, identities: owner.span.bytes, after: prefix) { child in
            guard unsafe child.name.begins(with: prefix.span.bytes) else { return false }
            let (node, name) = (child.node, [UInt8](copying: child.name))
            tickets.append(PriorityTicket(zxid: node.czxid.wireValue, session: node.owner.session, name: name))
            return tickets.count < TicketQueue.countMax
        }
        return tickets.filter { $0.session != .none }
    }

    package func claim(in tree: inout ZnodeTree) -> TicketClaim {
        let path = Self.parent + [UInt8(ascii: "/")] + name
        guard let found = unsafe try? tree.find(path.span.bytes, wantsData: true) else { return TicketClaim() }
        let data = unsafe [UInt8](copying: RawSpan(found.data).extracting(first: TicketQueue.claimByteCountMax))
        return TicketClaim(data)
    }
}
