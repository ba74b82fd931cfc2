package import CoreTypes
package import DurableLog

/// The slots that this replica skipped by installing snapshots. The log's base record stores them (article *History*).
package struct HistoryGaps: Equatable, Sendable {
    struct Gap: Equatable, Sendable {
        /// The state before the installation.
        package var start: HistoryPoint
        /// The installed snapshot.
        var end: Slot
    }

    /// The gaps up to this slot are unknown.
    private(set) var floor = Slot.none
    /// Oldest first.
    private(set) var gaps: [Gap] = []

    private static let version: UInt32 = 1
    private static let countMax = 64

    package init(_ base: LogBase?) {
        guard let base else { return }
        let description = base.description
        var reader = unsafe ByteReader(description.span.bytes)
        floor = base.slot
        do throws(ByteReader.EndOfBytes) {
            guard try reader.integer() == Self.version else { return }
            let storedFloor = Slot(rawValue: try reader.integer())
            while reader.remaining > 0 {
                let start = try HistoryPoint(
                    slot: Slot(rawValue: reader.integer()), zxid: Zxid(rawValue: reader.integer()),
                    time: WallClockTime(rawValue: reader.integer()))
                gaps.append(Gap(start: start, end: Slot(rawValue: try reader.integer())))
            }
            floor = storedFloor
        } catch {
            gaps = []
        }
    }

    /// Whether the log continues from a state.
    package func continues(after slot: Slot) -> Bool {
        slot >= floor && !gaps.contains { $0.start.slot <= slot && slot < $0.end }
    }

    /// The base record for a further installation.
    package func base(installing slot: Slot, after last: HistoryPoint) -> LogBase {
        let all = gaps + (last.slot < slot ? [Gap(start: last, end: slot)] : [])
        let builder = ByteBuilder()
        builder.append(littleEndian: Self.version)
        builder.append(littleEndian: all.dropLast(Self.countMax).reduce(floor) { max($0, $1.end) }.rawValue)
        for gap in all.suffix(Self.countMax) {
            builder.append(littleEndian: gap.start.slot.rawValue)
            builder.append(littleEndian: gap.start.zxid.rawValue)
            builder.append(littleEndian: gap.start.time.rawValue)
            builder.append(littleEndian: gap.end.rawValue)
        }
        return LogBase(slot: slot, description: [UInt8](copying: builder.bytes))
    }
}
