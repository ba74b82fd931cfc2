import CoreTypes
import Testing
import ZooKeeperWire

@testable import ZnodeTree

@Suite("Command version 5: skipped ACL checks and the SASL user super")
struct ACLStateTests {
    private func propose(_ setting: ACLSetting?, version: UInt16 = CommandVersion.aclSettings, to driver: TreeDriver)
        throws
    {
        let bytes = ByteBuilder()
        ProposalHeader(commandCount: 0, time: .zero, version: version, aclSetting: setting).append(to: bytes)
        try driver.tree.apply(slot: driver.tree.appliedSlot.next, proposal: bytes.bytes, into: driver.output)
    }

    @Test("skipACL alone opens only a tree that started with it", arguments: [0, 1, 2])
    func newTree(earlierSlotCount: Int) throws {
        let driver = try TreeDriver()
        for _ in 0..<earlierSlotCount { try propose(nil, version: 1, to: driver) }
        let isNew = earlierSlotCount < 2
        let steps: [(ACLSetting?, Bool)] = [
            (.skipIfStartedSo, isNew), (.check, false), (nil, false), (.skip, true), (nil, true),
            (.skipIfStartedSo, isNew),
        ]
        for (setting, isSkipping) in steps {
            try propose(setting, to: driver)
            let state = driver.tree.aclState
            #expect(state.isSkipping == isSkipping)
        }
    }

    @Test("a proposal of an earlier version has no ACL setting")
    func earlierVersion() throws {
        let driver = try TreeDriver()
        try propose(.skip, version: CommandVersion.userSchemes, to: driver)
        try propose(.skipIfStartedSo, to: driver)
        let state = driver.tree.aclState
        #expect(state == ACLState())
    }

    @Test("the setting and the state have fixed bits")
    func golden() throws {
        for (setting, flags) in [(ACLSetting.check, 3), (.skipIfStartedSo, 5), (.skip, 7)] {
            let header = ProposalHeader(
                commandCount: 0, time: .zero, version: 5, enforcesQuotas: true, aclSetting: setting)
            let encoded = bytes { header.append(to: $0) }
            #expect(Array(encoded[..<4]) == [5, 0, UInt8(flags), 0])
            #expect(try ProposalHeader(encoded.span.bytes) == header)
        }
        for (isNewTree, flags) in [(false, 2), (true, 6)] {
            var meta = MetaRow()
            meta.commandVersion = CommandVersion.aclSettings
            meta.aclState = ACLState().applying(.skip, isNewTree: isNewTree)
            let encoded = bytes { meta.encode(into: $0) }
            #expect(Array(encoded[..<8]) == [1, 0, 0, 0, UInt8(flags), 0, 4, 0])
            #expect(try MetaRow(payload: encoded.span.bytes) == meta)
        }
    }

    @Test("a logged write of the SASL user super keeps the result of its version", arguments: [4, 5] as [UInt16])
    func saslSuper(version: UInt16) throws {
        let driver = try TreeDriver()
        driver.version = version
        try driver.open()
        let list = ACL([ACLEntry(permissions: .all, scheme: "sasl", id: "app")])
        try driver.run(.create) { $0.append(createRequest: "/a", data: [], acl: list) }
        let identities: [UInt8] = [0, 1, 4] + Array("sasl".utf8) + [5, 0] + Array("super".utf8)
        let body = ByteBuilder()
        body.append(createRequest: "/a/child", data: [], acl: list)
        let header = CommandHeader(
            kind: OpCode.create.rawValue, session: driver.session, attachment: driver.attachment, sequence: 2)
        try driver.apply(header, identities: identities, body: body)
        #expect(driver.output.results.first?.error == (version == 5 ? .ok : .noAuth))
    }
}
