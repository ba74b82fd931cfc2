internal import CoreTypes
internal import ZooKeeperWire

/// Determines the command version (the version of the state machine's semantics) that a request needs. A standalone
/// store raises its version only when a request needs it, so older releases can open the store until then.
package enum CommandVersion {
    /// Adds quota accounting and the ClickHouse Keeper operations.
    package static let second: UInt16 = 2
    /// Makes the server list part of the replicated state.
    package static let third: UInt16 = 3
    /// Allows the schemes `x509`, `sasl` and `user` in ACLs.
    package static let fourth: UInt16 = 4
    /// ACL checks can be skipped, the SASL user `super` matches every `sasl` entry, and server IDs can be 0 or above 254.
    /// A multi can hold `checkRead`.
    package static let fifth: UInt16 = 5
    /// Proposals have a `ProposalTrailer`. TTLs follow the `TTLClock`, and the decisions of a past term are void.
    /// A multi can hold `checkRange`.
    package static let sixth: UInt16 = 6

    /// Whether the proposal has a write by the SASL user `super` on a connection that is not also the superuser. The
    /// result of such a write may depend on the version 5 rule that this user matches every `sasl` ACL entry.
    ///
    /// - Parameter proposal: its header need not be filled in yet.
    package static func hasWriteBySASLSuper(_ proposal: RawSpan, commandCount: Int) -> Bool {
        let start = ProposalHeader.encodedByteCount
        guard var reader = try? CommandReader(proposal, from: start, count: UInt32(commandCount)) else { return false }
        while let command = try? reader.next() {
            guard command.header.kind != OpCode.closeSession.rawValue else { continue }
            let identities = proposal.extracting(command.identities)
            if AccessCheck.isSASLSuper(identities), !AccessCheck.isSuper(identities) { return true }
        }
        return false
    }

    /// - Parameter kind: a ZooKeeper op code.
    package static func needed(by kind: Int32, _ body: RawSpan) -> UInt16 {
        let operation = OpCode(rawValue: kind)
        // setData is the most frequent write, so decode it only if its path is under `/zookeeper/quota/`; otherwise
        // version 1 suffices. The path starts after a four-byte length.
        if operation == .setData, !body.extracting(droppingFirst: 4).isQuotaPath { return 1 }
        var operations = RequestOperations(operation, body: body)
        var highest: UInt16 = 1
        while let next = operations.next() {
            highest = max(highest, next.traits.commandVersion, (try? needed(byFieldsOf: next, in: body)) ?? 1)
        }
        return highest
    }

    /// The version that an operation needs because of its path, its ACL or its TTL.
    private static func needed(
        byFieldsOf operation: RequestOperations.Element, in body: RawSpan
    ) throws(JuteError) -> UInt16 {
        var reader = JuteReader(body.extracting(operation.fields))
        let versionOfPath = body.extracting(operation.path).isQuotaPath ? second : 1
        switch operation.traits.layout {
        case .createWithTTL: return sixth
        case .create:
            let request = try CreateRequest(from: &reader, hasTTL: false)
            return try usesVersion4Scheme(request.acl) ? fourth : versionOfPath
        case .setACL:
            let request = try SetACLRequest(from: &reader)
            return try usesVersion4Scheme(request.acl) ? fourth : 1
        case .setData: return versionOfPath
        case .other, .path, .pathAndWatch, .pathAndNumber, .list, .listWithData, .checkStat, .checkRead, .checkRange:
            return 1
        }
    }

    private static func usesVersion4Scheme(_ list: RawSpan) throws(JuteError) -> Bool {
        var reader = try ACLReader(list)
        while let entry = try reader.next() {
            if entry.scheme.equals("x509") || entry.scheme.equals("sasl") || entry.scheme.equals("user") { return true }
        }
        return false
    }
}

extension RawSpan {
    /// Whether the bytes begin with a path below `/zookeeper/quota`.
    package var isQuotaPath: Bool { byteCount > 17 && extracting(first: 17).equals("/zookeeper/quota/") }
}
