package import CoreTypes

/// The metadata of a checkpoint, written in the same transaction as its rows.
package struct MetaRow: Equatable, Sendable {
    /// The rows include every slot up to this one, and no later slot.
    package var appliedSlot = Slot.none
    /// The last assigned zxid.
    package var lastZxid = Zxid.zero
    /// The highest timestamp of any applied proposal.
    package var lastTime = WallClockTime.zero
    /// The ID of the next znode to be created.
    package var nextNodeID = NodeID(rawValue: 1)
    /// The number of znodes, including the root.
    package var nodeCount: UInt64 = 0
    /// Bytes of all paths and data, as ZooKeeper's approximate_data_size counts them.
    package var approximateByteCount: UInt64 = 0
    package var digest = TreeDigest()
    package var sessionCount: UInt64 = 0
    package var ephemeralCount: UInt64 = 0
    package var reapableCount: UInt64 = 0
    /// The highest session id ever opened for each replica, by the id's top byte; 0 for none.
    package var highestSessions = HighestSessions()

    /// The version of the state machine's formats that this row belongs to.
    package static let formatVersion: UInt32 = 1

    /// Whether the membership row exists.
    package var hasMembership = false
    /// The active command version: the highest state machine version of any applied proposal, at least 1.
    package var commandVersion: UInt16 = 1
    package var aclState = ACLState()
    /// Nil until a proposal with a trailer is applied.
    package var ttlClock: TTLClock?

    package init() {}

    package func encode(into builder: ByteBuilder) {
        builder.append(littleEndian: MetaRow.formatVersion)
        let aclFlags: UInt16 = (aclState.isSkipping ? 2 : 0) | (aclState.startedSkipping ? 4 : 0)
        builder.append(littleEndian: UInt16(hasMembership ? 1 : 0) | aclFlags | (ttlClock == nil ? 0 : 8))
        builder.append(littleEndian: commandVersion - 1)
        builder.append(littleEndian: appliedSlot.rawValue)
        builder.append(littleEndian: lastZxid.rawValue)
        builder.append(littleEndian: lastTime.rawValue)
        builder.append(littleEndian: nextNodeID.rawValue)
        builder.append(littleEndian: nodeCount)
        builder.append(littleEndian: approximateByteCount)
        builder.append(littleEndian: digest.znodes)
        builder.append(littleEndian: digest.sessions)
        builder.append(littleEndian: sessionCount)
        builder.append(littleEndian: ephemeralCount)
        builder.append(littleEndian: reapableCount)
        highestSessions.encode(into: builder)
        ttlClock?.encode(into: builder)
    }

    /// - Throws: `RowError` if the payload is malformed. No input traps.
    package init(payload: RawSpan) throws(RowError) {
        do {
            var reader = ByteReader(payload)
            let version: UInt32 = try reader.integer()
            guard version == MetaRow.formatVersion else {
                throw RowError(.layout(UInt8(truncatingIfNeeded: version)))
            }
            let flags: UInt16 = try reader.integer()
            guard flags < 16 else { throw RowError(.field("flags")) }
            hasMembership = flags & 1 != 0
            aclState.isSkipping = flags & 2 != 0
            aclState.startedSkipping = flags & 4 != 0
            let versionsSinceFirst: UInt16 = try reader.integer()
            guard versionsSinceFirst < .max else { throw RowError(.field("commandVersion")) }
            commandVersion = versionsSinceFirst + 1
            appliedSlot = Slot(rawValue: try reader.integer())
            lastZxid = Zxid(rawValue: try reader.integer())
            lastTime = WallClockTime(rawValue: try reader.integer())
            nextNodeID = NodeID(rawValue: try reader.integer())
            nodeCount = try reader.integer()
            approximateByteCount = try reader.integer()
            digest.znodes = try reader.integer()
            digest.sessions = try reader.integer()
            sessionCount = try reader.integer()
            ephemeralCount = try reader.integer()
            reapableCount = try reader.integer()
            highestSessions = try HighestSessions(from: &reader)
            if flags & 8 != 0 { ttlClock = try TTLClock(from: &reader) }
            guard reader.remaining == 0 else { throw RowError(.byteCount) }
        } catch let error as RowError {
            throw error
        } catch {
            throw RowError(.byteCount)
        }
    }

    /// Reads and decodes the checkpoint's metadata row from the store. Returns nil if the store is empty.
    ///
    /// - Throws: `StorageFault` if the row is corrupt or was written by a newer version.
    package static func read(from reader: any ZnodeBaseReader) throws(StorageFault) -> MetaRow? {
        var found: MetaRow?
        try reader.forEachRow(SystemKey.meta) { key, _, payload throws(StorageFault) in
            do throws(RowError) {
                found = try MetaRow(payload: payload)
            } catch {
                throw StorageFault.systemRow(error.description, key: key)
            }
        }
        return found
    }
}

extension StorageFault {
    /// The fault for a corrupt system row.
    static func systemRow(_ what: String, key: RawSpan) -> StorageFault {
        StorageFault("system row: \(what)", at: "the store's system rows, key \(key.hexadecimal)")
    }
}

/// Wrapping sums of row checksums, which replicas compare at the same slot to detect divergence.
///
/// A sum does not depend on the order of changes. The tree updates it by subtracting the old row's checksum and adding
/// the new one, and it can be recomputed from the rows alone. It detects accidental differences, but not deliberate
/// ones.
package struct TreeDigest: Hashable, Sendable {
    /// The sum over all znode rows.
    package var znodes: UInt64 = 0

    /// The sum over all session rows and the membership row.
    package var sessions: UInt64 = 0

    package init() {}
}
