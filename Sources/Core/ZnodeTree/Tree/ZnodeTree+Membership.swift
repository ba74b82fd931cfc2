package import CoreTypes

/// The cluster membership as replicated state (article *Replication*). The tree stores it as opaque bytes.
extension ZnodeTree {
    /// The newest membership and its predecessor, or nil if the initial membership was never changed.
    package var membership: MembershipRow? { storedMembership }

    /// The first slot that the newest membership governs, or `none` for the initial membership.
    package var membershipFirstSlot: Slot { storedMembership?.firstSlot ?? .none }

    /// Schedules a new membership.
    ///
    /// The command has no effect unless the newest membership is the one that the command expects to replace, and that
    /// membership is already active in the slot being applied. At most one change is therefore pending, and a duplicate
    /// command takes effect only once.
    mutating func changeMembership(_ body: RawSpan) {
        let slot = meta.appliedSlot.next
        guard let change = try? ChangeMembershipBody(body), change.expectedFirstSlot == membershipFirstSlot,
            slot >= membershipFirstSlot
        else { return }
        let former = storedMembership
        put(
            MembershipRow(
                previousFirstSlot: former?.firstSlot ?? Slot(rawValue: 1), previous: former?.newest ?? change.present,
                firstSlot: Slot(rawValue: slot.rawValue &+ UInt64(change.delaySlotCount)), newest: change.changed))
    }

    private mutating func put(_ row: MembershipRow) {
        let payload = ByteBuilder(capacity: 256)
        row.encode(into: payload)
        let key = SystemKey.membership
        let checksum = unsafe putSystemRow(key.span.bytes, payload: payload.bytes)
        meta.digest.sessions &+= checksum &- membershipChecksum
        meta.hasMembership = true
        membershipChecksum = checksum
        storedMembership = row
    }

    /// Loads the membership row from the store, if there is one.
    mutating func loadMembership() throws(StorageFault) {
        let reader = reader
        try reader.forEachRow(SystemKey.membership) { (key, value, payload) throws(StorageFault) in
            guard key.byteCount == 1, let row = MembershipRow(payload: payload) else {
                throw StorageFault.systemRow("invalid membership record", key: key)
            }
            membershipChecksum = SystemRow.checksum(of: value)
            storedMembership = row
        }
        guard meta.hasMembership == (storedMembership != nil) else {
            throw StorageFault(
                "the membership row \(meta.hasMembership ? "is missing" : "does not belong to the checkpoint")",
                at: "the store's system rows")
        }
    }
}
