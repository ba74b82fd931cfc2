import CoreTypes
import TestDoubles
import Testing
import ZooKeeperWire

@testable import ZnodeTree

@Suite("The membership as replicated state")
struct MembershipTests {
    private func change(
        _ driver: TreeDriver, expecting slot: UInt64, delay: UInt32 = 4, _ present: [UInt8], _ changed: [UInt8]
    ) throws(StorageFault) {
        let body = ByteBuilder()
        ChangeMembershipBody(
            expectedFirstSlot: Slot(rawValue: slot), delaySlotCount: delay, present: present, changed: changed
        ).append(to: body)
        try driver.apply(CommandHeader(.changeMembership), body: body)
    }

    private func checkpoint(_ driver: TreeDriver) throws(StorageFault) {
        driver.base.writeCheckpoint(driver.tree.freeze())
        try driver.tree.dropFrozen()
    }

    @Test("a change takes effect after its delay, takes no zxid, and is ignored while another is pending")
    func changes() throws {
        let driver = try TreeDriver()
        try driver.open()
        #expect(driver.tree.membership == nil && driver.tree.membershipFirstSlot == .none)
        let zxid = driver.tree.lastZxid
        try change(driver, expecting: 0, [1], [2, 2])
        let first = MembershipRow(
            previousFirstSlot: Slot(rawValue: 1), previous: [1], firstSlot: Slot(rawValue: 6), newest: [2, 2])
        #expect(driver.tree.membership == first)
        #expect(driver.tree.lastZxid == zxid && driver.output.results.isEmpty)
        // Slot 3 expects a membership that is no longer the newest, and slot 4 is too early.
        try change(driver, expecting: 0, [1], [3])
        try change(driver, expecting: 6, [2, 2], [3])
        #expect(driver.tree.membership == first)
        try driver.apply(CommandHeader(.noOp), body: ByteBuilder())
        #expect(driver.tree.appliedSlot.rawValue == 5)
        try change(driver, expecting: 6, [9], [3])
        #expect(
            driver.tree.membership
                == MembershipRow(
                    previousFirstSlot: Slot(rawValue: 6), previous: [2, 2], firstSlot: Slot(rawValue: 10), newest: [3]))
    }

    @Test(
        "a server list applies once, invalidates membership changes planned for the old list, and can be cleared"
    )
    func servers() throws {
        let driver = try TreeDriver()
        let body = ByteBuilder()
        SetServersBody(wantedVersion: -1, formerVersion: 0, text: [65]).append(to: body)
        #expect([UInt8](copying: body.bytes) == [255, 255, 255, 255, 255, 255, 255, 255, 0, 0, 0, 0, 0, 0, 0, 0, 65])
        driver.tree.meta.commandVersion = CommandVersion.serverList
        for _ in 0..<2 { try driver.apply(CommandHeader(.setServers), body: body) }
        let list = try driver.tree.servers()
        #expect(list?.text == Array("A\nversion=1".utf8) && driver.tree.lastZxid.rawValue == 1)
        try change(driver, expecting: 0, [1], [2])
        #expect(driver.tree.membership == nil)
        try driver.tree.forgetServers()
        let forgotten = try driver.tree.servers()
        #expect(forgotten == nil)
    }

    @Test("a body that is truncated, too long or has an empty membership has no effect")
    func malformed() throws {
        let driver = try TreeDriver()
        let body = ByteBuilder()
        ChangeMembershipBody(expectedFirstSlot: .none, delaySlotCount: 4, present: [1], changed: [2]).append(to: body)
        let whole = [UInt8](copying: body.bytes)
        #expect(whole == [0, 0, 0, 0, 0, 0, 0, 0, 4, 0, 0, 0, 1, 0, 0, 0, 1, 0, 0, 0, 1, 2])
        for bytes in whole.indices.map({ Array(whole[..<$0]) }) + [whole + [0]] {
            body.removeAll()
            body.append(bytes.span.bytes)
            try driver.apply(CommandHeader(.changeMembership), body: body)
        }
        try change(driver, expecting: 0, delay: 0, [1], [2])
        try change(driver, expecting: 0, [], [2])
        try change(driver, expecting: 0, [1], [])
        try change(driver, expecting: 0, [1], [UInt8](repeating: 2, count: Limits.membershipByteCountMax + 1))
        #expect(driver.tree.membership == nil)
        try change(driver, expecting: 0, [1], [UInt8](repeating: 2, count: Limits.membershipByteCountMax))
        #expect(driver.tree.membership?.newest.count == Limits.membershipByteCountMax)
    }

    @Test("the membership is part of the checkpoint and the digest, and a base that lost its row is rejected")
    func persistence() throws {
        let driver = try TreeDriver()
        try driver.open()
        try checkpoint(driver)
        let before = driver.tree.digest()
        try change(driver, expecting: 0, [1], [2])
        let after = driver.tree.digest()
        #expect(after.sessions != before.sessions && after.znodes == before.znodes)
        let old = driver.base.copy()
        try checkpoint(driver)
        let again = try TreeDriver(base: driver.base.copy())
        #expect(again.tree.membership == driver.tree.membership)
        #expect(again.tree.digest() == after)
        #expect(try TreeDriver(base: old).tree.membership == nil)
        // A second change replaces the row and its contribution to the digest.
        for other in [driver, again] {
            while other.tree.appliedSlot < other.tree.membershipFirstSlot {
                try other.apply(CommandHeader(.noOp), body: ByteBuilder())
            }
            try change(other, expecting: other.tree.membershipFirstSlot.rawValue, [2], [3])
        }
        #expect(driver.tree.digest() == again.tree.digest())
        try checkpoint(again)
        let third = try TreeDriver(base: again.base)
        #expect(third.tree.digest() == driver.tree.digest() && third.tree.membership?.newest == [3])
        driver.base.removeSystemRow(SystemKey.membership)
        #expect(throws: StorageFault.self) { try TreeDriver(base: driver.base) }
    }

    @Test("a tree reset for a new cluster skips zxids and loses its membership, including in the digest")
    func resetTree() throws {
        let (driver, other) = (try TreeDriver(), try TreeDriver())
        for each in [driver, other] { try each.open() }
        try change(driver, expecting: 0, [1], [2])
        try other.apply(CommandHeader(.noOp), body: ByteBuilder())
        try checkpoint(driver)
        let zxid = driver.tree.lastZxid
        let isTooFar = !driver.tree.resetForNewCluster(skippingZxids: 1 << 62)
        #expect(isTooFar)
        #expect(driver.tree.lastZxid == zxid && driver.tree.membership != nil, "nothing has changed")
        let hasBegun = driver.tree.resetForNewCluster(skippingZxids: 1 << 48)
        #expect(hasBegun)
        #expect(driver.tree.lastZxid.rawValue == zxid.rawValue + 1 << 48)
        #expect(driver.tree.digest() == other.tree.digest())
        try checkpoint(driver)
        let again = try TreeDriver(base: driver.base)
        #expect(again.tree.membership == nil && again.tree.digest() == other.tree.digest())
        #expect(again.tree.lastZxid == driver.tree.lastZxid)
    }

    @Test("the membership row matches the golden file")
    func golden() throws {
        let row = MembershipRow(
            previousFirstSlot: Slot(rawValue: 1), previous: [7, 8], firstSlot: Slot(rawValue: 258), newest: [9])
        let payload = bytes { row.encode(into: $0) }
        let golden = try goldenRecords("rows.txt")
        #expect(SystemKey.membership.hexadecimal == golden["membership.key"])
        #expect(payload.hexadecimal == golden["membership.payload"])
        let decoded = MembershipRow(payload: payload.span.bytes)
        #expect(decoded == row)
        for count in payload.indices {
            let short = MembershipRow(payload: Array(payload[..<count]).span.bytes)
            #expect(short == nil)
        }
        let long = MembershipRow(payload: (payload + [0]).span.bytes)
        #expect(long == nil)
    }
}
