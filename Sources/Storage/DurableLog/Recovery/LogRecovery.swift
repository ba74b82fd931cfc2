internal import CoreTypes
internal import PosixIO
internal import SystemPackage

/// Determines the contents of a log and the position at which it continues. Only reads; `LogOpening` applies the
/// result.
///
/// 1. Read the headers of all segments (`LogFiles`).
/// 2. Skip old segments: start at the last segment whose first group shows that all earlier slots are below
///    `firstSlotNeeded`.
/// 3. Collect every intact group header from there on (`SegmentScan`).
/// 4. Walk the groups in number order. Apply the decision table (`GroupFacts.verdict`) to each group and each gap.
/// 5. Compare the last group with the durable position (`LostEnd`).
/// 6. Choose the write position. It follows the last group if only garbage comes after that. Otherwise it is in a new
///    segment, so that the truncated groups remain available for inspection and can never reappear.
struct LogRecovery {
    let policy: RecoveryPolicy
    let firstSlotNeeded: Slot
    /// The maximum number of segments to read. Later segments are treated as not yet written. That is safe, because
    /// every prefix of the log is a consistent state that the log had at some earlier time.
    private let segmentCountMax: Int
    /// Whether a server is writing the log. A group that is neither intact nor known to be durable is then in flight, and the log
    /// ends before it.
    private let isLive: Bool
    /// Whether `segmentCountMax` left segments unread.
    private(set) var hasMore = false

    private(set) var log: RecoveredLog
    private(set) var live: [LiveSegment] = []
    private(set) var prepared: [PreparedSegment] = []
    /// Segments that hold truncated groups. They must be renamed before the first append.
    private(set) var cutSegments: [LogFiles.Segment] = []
    private(set) var position = WriterPosition()
    /// The last group that recovery kept, with those that were in flight beside it.
    private(set) var lastGroups: LastGroups?

    /// For each scanned segment, what recovery had kept before it.
    private(set) var countsBefore: [UInt64: (groups: Int, records: Int)] = [:]

    private var table: AcceptedTable
    /// The number of the next expected group. Nil until a group has been read if the log's oldest segments were
    /// retired, because the first remaining number is then unknown.
    private var expected: UInt64?
    private var previous: ScannedGroup?
    private var isCut = false
    /// The durable position; nil if there is none, or if it does not describe the segments that are read.
    private var recorded: DurablePosition?
    private var recordedGroup: UInt64 { recorded?.group ?? 0 }
    /// Set if the log continues after groups that it has lost from its end.
    private var loss: LostEnd?

    init(
        policy: RecoveryPolicy, firstSlotNeeded: Slot, identity: LogIdentity, segmentCountMax: Int = .max,
        isLive: Bool = false
    ) {
        self.isLive = isLive
        self.segmentCountMax = segmentCountMax
        self.policy = policy
        self.firstSlotNeeded = firstSlotNeeded
        log = RecoveredLog(identity: identity)
        table = AcceptedTable(firstSlot: max(firstSlotNeeded, Slot(rawValue: 1)))
    }

    /// - Parameter firstPlace: the index of the first segment that may be scanned.
    mutating func run(_ files: LogFiles, from firstPlace: Int = 0) throws(LogError) {
        guard let lowest = files.segments.first?.header.ordinal else { return }
        log.report.damages = files.faults.map(\.damage) + files.segments.compactMap(\.damagedHeader)
        let start = max(try choose(files.segments), firstPlace)
        let count = files.segments.count - start
        hasMore = count > segmentCountMax
        let segments = Array(files.segments.dropLast(max(0, count - segmentCountMax)))
        live.removeLast(files.segments.count - segments.count)
        recorded = hasMore ? nil : files.positions.newest(of: log.identity)
        let lastUsed = recorded?.segment ?? .max
        let scans = try segments[start...].map { one throws(LogError) in
            try SegmentScan.of(one.file, one.header, mayBeUnused: one.header.ordinal > lastUsed)
        }
        if let last = scans.compactMap(\.groups.last).last, recorded?.isSuperseded(by: last.header) == true {
            recorded = nil
        }
        boundEarlierSlots(start, scans)
        if segments[start].header.ordinal == 1 { expected = 1 }
        try walk(scans)
        if previous == nil, lowest != 1 || recorded?.showsUse == true, !isCut {
            // No group was found, although one must exist. Either the durable position records it, or a segment was retired,
            // which happens only after a later one holds a durable group.
            let first = segments[start]
            let last = max(recordedGroup, 1)
            throw .damaged(
                LogDamage(
                    path: first.path, offset: Layout.firstGroupOffset,
                    part: .groups(first: lowest == 1 ? 1 : last, last: last), wasDurable: true))
        }
        try decideEnd()
        finish(segments, start, scans)
        // The writer fills segments in order, so a further group would be in the last used segment or the next one.
        let last = live.last?.ordinal ?? 0
        let lost = files.faults.first { $0.damage.part != .unusedSpace && (last...last + 1).contains($0.ordinal) }
        let isWindowFull = hasMore && last == segments.last?.header.ordinal
        if !isWindowFull { log.lostEnd = lost?.damage }
    }

    /// The first gap in the needed slots of a standalone log.
    func missingSlots(in directory: FilePath) -> LogError? {
        guard policy == .alone else { return nil }
        var next = max(firstSlotNeeded, Slot(rawValue: 1), (log.base?.slot ?? .none).next)
        for entry in log.accepted where entry.slot >= next {
            guard entry.slot == next else {
                return .missingSlots(directory: directory, first: next, last: entry.slot.previous)
            }
            next = next.next
        }
        return log.highestSlot < next ? nil : .missingSlots(directory: directory, first: next, last: log.highestSlot)
    }

    /// Returns the index of the first segment that recovery must scan: the last one before which the log holds no
    /// needed slot. Also adds all segments to `live`.
    private mutating func choose(_ segments: [LogFiles.Segment]) throws(LogError) -> Int {
        var start = 0
        for place in segments.indices {
            let first = try segments[place].firstGroup()
            live.append(
                LiveSegment(
                    header: segments[place].header, file: segments[place].file,
                    highestSlotBefore: first?.header.highestSlot ?? .none, firstGroup: first?.header.ordinal,
                    index: nil))
            live[place].packedByteCount = segments[place].packedByteCount
            guard let first, first.header.flags.contains(.first), first.areRecordsIntact else { continue }
            for case .state(let state) in first.stateChanges where place > 0 {
                live[place - 1].lowestSlot = state.previousLowestSlot
                live[place - 1].highestSlot = state.previousHighestSlot
            }
            if first.header.highestSlot < firstSlotNeeded { start = place }
        }
        return start
    }

    /// Sets `highestSlotBefore` for each segment whose first group, the usual source of that value, is corrupt. Uses an
    /// upper bound instead, from the segment's first intact group or else from the next segment.
    private mutating func boundEarlierSlots(_ start: Int, _ scans: [SegmentScan]) {
        var bound = Slot(rawValue: .max)
        for place in live.indices.reversed() {
            if live[place].firstGroup == nil, live[place].ordinal > 1 {
                let next = place < start ? nil : scans[place - start].groups.first
                live[place].highestSlotBefore = next?.header.highestSlot ?? bound
            }
            bound = live[place].highestSlotBefore
        }
    }

    /// Visits every group and every gap in the group numbers, in log order. For each, applies `GroupFacts.verdict`:
    /// keep the records, truncate the log or refuse to open it.
    private mutating func walk(_ scans: [SegmentScan]) throws(LogError) {
        let proofs = Proofs(scans, recordedGroup: recordedGroup)
        for place in scans.indices {
            countsBefore[scans[place].header.ordinal] = (log.report.groupCount, log.report.recordCount)
            let end = proofs.nextOrdinal[place] ?? .max
            let scan = scans[place]
            let next = scans[(place + 1)...].lazy.compactMap(\.groups.first).first?.header
            for (number, group) in scan.groups.enumerated() {
                if group.header.ordinal >= end { break }
                if let last = expected, group.header.ordinal < last { continue }
                try decideGap(
                    before: group, scan, proofs.durable(from: place, number),
                    later: scan.headers(from: number, before: end, next: next))
                if isCut { return }
                if let last = previous, last.header.ordinal + 1 == group.header.ordinal,
                    last.chainValue != group.header.chain
                {
                    // This header has the next group number, but its hash of the previous header (`chain`) does not
                    // match, so it is not from this log. Skip it, so that its number counts as missing.
                    continue
                }
                if !group.header.isOverlapping { position.firstTornGroup = nil }
                try decide(
                    group, scan, proofs.durable(from: place, number + 1),
                    later: scan.headers(from: number + 1, before: end, next: next))
                if isCut { return }
            }
            let isLast = proofs.nextOrdinal[place] == nil
            guard isLast else { continue }
            // The end of a window is not that of the log.
            if hasMore { return }
            if let offset = scans[place].unreadableOffset { try decideUnreadableEnd(scans[place], offset) }
            // A further group that did not fit in this segment would be at the start of the next one. If that block is
            // unreadable, it may hide such a group.
            if place + 1 < scans.count, scans[place + 1].unreadableOffset == Layout.firstGroupOffset {
                try decideUnreadableEnd(scans[place + 1], Layout.firstGroupOffset)
            }
            return
        }
    }

    /// Handles any group numbers that are missing before `group`: marks their slots as faulty, truncates the log or
    /// throws, as `GroupFacts.verdict` decides.
    private mutating func decideGap(
        before group: ScannedGroup, _ scan: SegmentScan, _ durableThrough: UInt64,
        later: @autoclosure () -> some Sequence<GroupHeader>
    ) throws(LogError) {
        let header = group.header
        let isFirst = header.offset == Layout.firstGroupOffset
        let lastBefore = header.isOverlapping ? header.durableThrough : header.ordinal - 1
        let first = expected ?? (isFirst ? header.ordinal : lastBefore)
        guard first < header.ordinal else { return }
        var facts = GroupFacts(
            header: .bad, areRecordsIntact: false, wasDurable: durableThrough >= first, policy: policy)
        if header.overlaps(groupsFrom: first) {
            facts.header = scan.unreadableBlocks.contains(position.offset) ? .unreadable : .overtaken
        }
        if !facts.wasDurable, mayBeInFlight(header) { return isCut = true }
        var damage = LogDamage(
            path: position.segment?.path ?? scan.path,
            offset: position.segment == nil ? Layout.firstGroupOffset : position.offset,
            part: .groups(first: first, last: header.ordinal - 1), wasDurable: facts.wasDurable)
        switch facts.verdict {
        case .takeAsFaulty:
            damage.isTorn = facts.header == .overtaken && noteTear(of: first, before: later())
            log.report.damages.append(damage)
            let lost = header.bounds(ofGapFrom: first, chosenBefore: log.chosenThrough)
            if lost != header.previous { lose(lost) }
            lose(header.previous, isTorn: damage.isTorn)
        case .cut:
            cut(before: first, damage)
        case .cutPossiblyAcknowledged:
            cut(before: first, damage, reporting: header.previous, scan)
        case .take, .refuse:
            throw .damaged(damage)
        }
    }

    /// A log without syncs proves no group durable, so a fault anywhere in it would pass for a write in flight.
    private func mayBeInFlight(_ header: GroupHeader) -> Bool { isLive && !header.flags.contains(.unsafeNoSync) }

    /// Returns whether a corrupt or missing group is torn, and tells the writer if so.
    private mutating func noteTear(of group: UInt64, before later: some Sequence<GroupHeader>) -> Bool {
        guard isTorn(group, before: later, recordedGroup: recordedGroup) else { return false }
        position.firstTornGroup = position.firstTornGroup ?? group
        return true
    }

    /// Notes the loss of the records that a summary bounds.
    private mutating func lose(_ summary: GroupSummary, isTorn: Bool = false) {
        if summary.holdsState { log.isMembershipUncertain = true }
        guard !summary.isEmpty else { return }
        if !table.addLost(summary.lowestSlot, through: summary.highestSlot, summary.ballot, isTorn: isTorn) {
            log.mayMissRecords = true
        }
    }

    /// Handles the next group, whose header is intact: keeps its records, truncates the log or throws, as
    /// `GroupFacts.verdict` decides.
    private mutating func decide(
        _ group: ScannedGroup, _ scan: SegmentScan, _ durableThrough: UInt64,
        later: @autoclosure () -> some Sequence<GroupHeader>
    ) throws(LogError) {
        let wasDurable = durableThrough >= group.header.ordinal
        if !wasDurable, !group.areRecordsIntact, mayBeInFlight(group.header) { return isCut = true }
        let facts = GroupFacts(
            header: .whole, areRecordsIntact: group.areRecordsIntact, wasDurable: wasDurable, policy: policy)
        switch facts.verdict {
        case .take:
            take(group, scan, isTorn: false)
        case .takeAsFaulty:
            var damage = damage(of: group, scan, facts)
            damage.isTorn = noteTear(of: group.header.ordinal, before: later())
            log.report.damages.append(damage)
            take(group, scan, isTorn: damage.isTorn)
        case .cutPossiblyAcknowledged:
            cut(before: group.header.ordinal, damage(of: group, scan, facts), reporting: group.header.summary, scan)
        case .cut, .refuse:
            throw .damaged(damage(of: group, scan, facts))
        }
    }

    /// Handles an unreadable block that no intact group follows. The block may have held a promise that is recorded
    /// nowhere else, so `GroupFacts.verdict` refuses to open the log.
    private func decideUnreadableEnd(_ scan: SegmentScan, _ offset: UInt64) throws(LogError) {
        let facts = GroupFacts(header: .unreadable, areRecordsIntact: false, wasDurable: false, policy: policy)
        guard facts.verdict == .refuse else { return }
        let ordinal = expected ?? 1
        throw .damaged(
            LogDamage(
                path: scan.path, offset: offset, part: .groups(first: ordinal, last: ordinal), wasDurable: false))
    }

    /// Handles a log that ends before its durable position.
    private mutating func decideEnd() throws(LogError) {
        guard let recorded, let last = previous, let path = lastGroups?.path, !recorded.isReached(by: last) else {
            return
        }
        let damage = LogDamage(
            path: path, offset: last.end, part: .end(last: log.reachedSlot, synced: recorded.reachedSlot),
            wasDurable: true)
        guard policy == .cluster else {
            // A standalone server writes each slot once. If it has them all, it has lost only marks and promises.
            guard recorded.reachedSlot <= log.reachedSlot else { throw .damaged(damage) }
            log.promised = max(log.promised, recorded.promised)
            return
        }
        let loss = LostEnd(after: log, last: last.header, through: recorded)
        self.loss = loss
        log.report.damages.append(damage)
        lose(loss.next.previous)
        adopt(loss.next)
        position = loss.writerPosition
    }

    private func damage(of group: ScannedGroup, _ scan: SegmentScan, _ facts: GroupFacts) -> LogDamage {
        LogDamage(
            path: scan.path, offset: group.header.offset, part: group.firstDamage ?? .recordTable,
            wasDurable: facts.wasDurable)
    }

    /// Adds a group's records and header state to the recovered log.
    private mutating func take(_ group: ScannedGroup, _ scan: SegmentScan, isTorn: Bool) {
        let header = group.header
        log.report.groupCount += 1
        log.report.recordCount += Int(header.recordCount)
        if group.isTableIntact {
            for record in scan.records[group.records] {
                if isTorn, record.isDamaged {
                    // This corrupt record is in a group that was probably never fully written. Add it as lost, so that
                    // it does not replace an earlier record of its slot, which may have been acknowledged.
                    table.addLost(record.slot, through: record.slot, record.ballot, isTorn: true)
                } else {
                    table.add(record)
                }
            }
        } else {
            lose(header.summary, isTorn: isTorn)
        }
        adopt(header, group.stateChanges)
        previous = group
        let start = header.isOverlapping ? scan.end(ofGroupsThrough: header.durableThrough) : header.offset
        lastGroups = LastGroups(segment: scan.header, path: scan.path, bytes: start..<group.end)
        expected = header.ordinal + 1
        position = WriterPosition(
            segment: PreparedSegment(header: scan.header, path: scan.path), offset: group.end,
            groupOrdinal: header.ordinal + 1, chain: group.chainValue, previous: header.summary,
            highestSlot: log.highestSlot, baseSlot: log.baseSlot, isMarked: header.flags.contains(.mark),
            firstTornGroup: position.firstTornGroup)
    }

    /// Adopts the acceptor's state after a group.
    private mutating func adopt(_ header: GroupHeader, _ changes: [ScannedGroup.StateChange] = []) {
        let known = max(log.chosenThrough, log.baseSlot)
        log.promised = max(log.promised, header.promised)
        log.chosenThrough = max(log.chosenThrough, header.chosenThrough)
        log.highestSlot = max(log.highestSlot, header.highestSlot)
        log.baseSlot = max(log.baseSlot, header.baseSlot)
        for change in changes { apply(change) }
        if log.baseSlot > known { log.skippedSlots.append(known.next...log.baseSlot) }
        if header.flags.contains(.unsafeNoSync) { log.report.wasUnsafeNoSync = true }
        log.report.wasCleanStop = header.flags.contains(.cleanStop)
    }

    private mutating func apply(_ change: ScannedGroup.StateChange) {
        switch change {
        case .membership(let membership):
            log.membership = membership
            log.isMembershipUncertain = false
        case .base(let base):
            log.base = base
            log.baseSlot = max(log.baseSlot, base.slot)
        case .state(let state):
            log.membership = state.membership
            log.base = state.base
            log.baseSlot = max(log.baseSlot, state.base?.slot ?? .none)
            log.isMembershipUncertain = false
        case .damaged: log.isMembershipUncertain = true
        }
    }

    /// Truncates the log before a group that was never acknowledged.
    private mutating func cut(before ordinal: UInt64, _ damage: LogDamage) {
        isCut = true
        log.report.cut = RecoveryReport.Cut(
            path: damage.path, offset: damage.offset, group: ordinal, mayHaveBeenAcknowledged: false)
    }

    /// Truncates the log before a group with these slots. It may have been acknowledged, and so may the rest of the segment.
    private mutating func cut(
        before ordinal: UInt64, _ damage: LogDamage, reporting slots: GroupSummary, _ scan: SegmentScan
    ) {
        cut(before: ordinal, damage)
        var damage = damage
        damage.isTorn = true
        log.report.damages.append(damage)
        log.report.cut?.mayHaveBeenAcknowledged = true
        let later = scan.groups.filter { $0.header.ordinal > ordinal }.map(\.header.summary)
        let all = later.reduce(slots) { $0.union($1) }
        // The bounds of a gap can include groups that are kept.
        let lowest = max(all.lowestSlot, log.highestSlot.next)
        if lowest <= all.highestSlot { log.report.cut?.slots = lowest.rawValue...all.highestSlot.rawValue }
    }

    /// Determines where the log continues, and completes the report.
    private mutating func finish(_ segments: [LogFiles.Segment], _ start: Int, _ scans: [SegmentScan]) {
        log.accepted = table.entries
        log.report.segmentCount = segments.count
        log.report.scannedSegmentCount = scans.count
        log.report.scannedByteCount = scans.reduce(0) { $0 + $1.scannedByteCount }
        let lastTaken = lastGroups?.segment.ordinal ?? 0
        var lastHeader: GroupHeader?
        for (place, scan) in scans.enumerated() {
            let next = scans.dropFirst(place + 1).first { !$0.groups.isEmpty }?.groups[0].header ?? loss?.next
            let end = min(next?.ordinal ?? .max, position.groupOrdinal)
            live[start + place].index = SegmentIndex(
                scan, before: end, previous: lastHeader, next: next, recordedGroup: recordedGroup)
            lastHeader = scan.groups.last { $0.header.ordinal < end }?.header ?? lastHeader
            if scan.header.ordinal <= lastTaken { continue }
            // A segment that has lost all its groups is not reused, because the disk might return them later.
            let isWritable = segments[start + place].packedByteCount == nil
            if scan.groups.isEmpty, isWritable, scan.header.ordinal > loss?.lastSegment ?? 0 {
                prepared.append(PreparedSegment(header: scan.header, path: scan.path))
            } else {
                cutSegments.append(segments[start + place])
            }
        }
        // The log will reuse the ordinal of the first truncated segment, and ordinals have no gaps. So all later
        // segments, including empty prepared ones, must leave the log too.
        if let first = cutSegments.first?.header.ordinal {
            cutSegments = segments.filter { $0.header.ordinal >= first }
            prepared.removeAll { $0.header.ordinal >= first }
        }
        live.removeAll { $0.ordinal > lastTaken }
        if isCut { position.segment = nil }
        // The log ends in a packed segment if the later ones are lost. That file is durable, and must not be written.
        if live.last?.packedByteCount != nil {
            position.segment = nil
            lastGroups = nil
        }
    }
}
