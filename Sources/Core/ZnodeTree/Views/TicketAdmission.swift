package import CoreTypes
package import ZooKeeperWire

/// Applies ACLs to a priority ticket, by rewriting the request that creates it before it is logged. The ticket then
/// claims only znodes that its creator may read, and no client can read or change it.
package enum TicketAdmission {
    /// Each entry takes up to two lookups on the driver.
    private static let entryCountMax = ScanCost.smallMax / 2

    /// Omits the final hyphen of the prefix, which a negative sequence number could supply.
    static func isTicket(_ path: RawSpan) -> Bool { path.extracting(first: 19).equals("/zookeeper/priority") }

    /// Whether a request must pass through `rewrite`.
    package static func applies(to operation: OpCode, _ body: RawSpan) -> Bool {
        guard operation == .multi else { return operation.isCreate && isTicket(body.extracting(droppingFirst: 4)) }
        var operations = RequestOperations(operation, body: body)
        while let operation = operations.next() {
            if operation.effect == .create, isTicket(body.extracting(operation.path)) { return true }
        }
        return false
    }

    /// Returns the request to log.
    ///
    /// A ticket in a multi or in an oversized request gets an empty ACL, which the tree refuses. That bounds the lookups
    /// of one request, and keeps it from growing beyond the limit of a command.
    package static func rewrite(_ operation: OpCode, _ body: RawSpan, identities: RawSpan, _ tree: inout ZnodeTree)
        -> ByteBuilder
    {
        let isValid = operation != .multi && body.byteCount <= 2 * TicketQueue.claimByteCountMax
        let bytes = ByteBuilder()
        var copiedCount = 0
        var operations = RequestOperations(operation, body: body)
        while let operation = operations.next() {
            let path = body.extracting(operation.path)
            let fields = operation.fields
            var reader = JuteReader(body.extracting(fields))
            guard operation.effect == .create, isTicket(path),
                let request = try? CreateRequest(from: &reader, hasTTL: false),
                CreateMode(rawValue: request.flags)?.isEphemeral == true
            else { continue }
            var claim: [UInt8] = []
            if isValid, let data = request.data { claim = [UInt8](copying: data) }
            if isValid, !AccessCheck.isSuper(identities) { claim = restricted(claim, identities, &tree) }
            bytes.append(body.extracting(copiedCount..<fields.lowerBound))
            bytes.append(juteString: path)
            bytes.append(juteBytes: claim)
            (isValid ? TicketQueue.acl : ACL([])).encode(into: bytes)
            bytes.append(bigEndian: request.flags)
            copiedCount = fields.lowerBound + reader.offset
        }
        bytes.append(body.extracting(droppingFirst: copiedCount))
        return bytes
    }

    private static func restricted(_ claim: [UInt8], _ identities: RawSpan, _ tree: inout ZnodeTree) -> [UInt8] {
        var kept: [UInt8] = []
        for var entry in claim.split(separator: TicketClaim.separator).prefix(entryCountMax).map(Array.init) {
            let isList = entry.count > 1 && entry.last == UInt8(ascii: "/")
            let path = Array(entry.dropLast(isList ? 1 : 0))
            if let isAllowed = mayRead(path, identities, &tree) {
                guard isAllowed else { continue }
            } else {
                // The znode may get any ACL, so the claim covers only its creation.
                guard mayRead(TicketClaim.parent(of: path), identities, &tree) == true else { continue }
                entry = TicketClaim.entry(forCreationOf: path)
            }
            // A truncated entry would claim another znode.
            if kept.count + entry.count < TicketQueue.claimByteCountMax { kept += entry + [TicketClaim.separator] }
        }
        return kept
    }

    /// Nil if the znode does not exist.
    private static func mayRead(_ path: [UInt8], _ identities: RawSpan, _ tree: inout ZnodeTree) -> Bool? {
        do {
            return unsafe try tree.statForWatch(path.span.bytes, identities: identities).map { _ in true }
        } catch {
            return false
        }
    }
}
