package import CoreTypes

/// The highest session ID ever opened per replica. The top byte of a session ID is the replica that assigned it.
///
/// A session ID is never reused: a duplicate open command that arrives after its session was closed must not reopen the
/// session. Each replica's session IDs must therefore increase.
package struct HighestSessions: Equatable, Sendable {
    private var ids: [UInt64] = []

    package init() {}

    /// The highest session ID that `replica` has assigned, that is, the highest with that top byte; `none` if there is
    /// none.
    package subscript(replica: UInt8) -> SessionID {
        for id in ids where UInt8(truncatingIfNeeded: id >> 56) == replica { return SessionID(rawValue: id) }
        return .none
    }

    /// Whether `session` is higher than every ID that its replica has opened, and is therefore new.
    package func allows(_ session: SessionID) -> Bool {
        session > self[UInt8(truncatingIfNeeded: session.rawValue >> 56)]
    }

    /// Records that a session was opened, keeping the IDs sorted.
    mutating func note(_ session: SessionID) {
        let replica = session.rawValue >> 56
        if let index = ids.firstIndex(where: { $0 >> 56 == replica }) {
            ids[index] = max(ids[index], session.rawValue)
        } else {
            ids.insert(session.rawValue, at: ids.count { $0 < session.rawValue })
        }
    }

    func encode(into builder: ByteBuilder) {
        builder.append(littleEndian: UInt32(ids.count))
        for id in ids { builder.append(littleEndian: id) }
    }

    @_lifetime(reader: copy reader)
    init(from reader: inout ByteReader) throws {
        let count: UInt32 = try reader.integer()
        guard count <= 256 else { throw RowError(.field("highestSessions")) }
        for _ in 0..<count { ids.append(try reader.integer()) }
    }
}
