internal import CoreTypes

/// The load that a session, user, address or path has caused.
package struct Usage: Equatable {
    package enum Measure: String, CaseIterable {
        case requests, bytes, time
    }

    package var requestCount = 0
    /// The bodies of requests and replies.
    package var byteCount = 0
    /// The sum of the response times.
    package var nanoseconds = 0

    package subscript(measure: Measure) -> Int {
        switch measure {
        case .requests: requestCount
        case .bytes: byteCount
        case .time: nanoseconds
        }
    }

    static func + (left: Usage, right: Usage) -> Usage {
        Usage(
            requestCount: left.requestCount &+ right.requestCount, byteCount: left.byteCount &+ right.byteCount,
            nanoseconds: left.nanoseconds &+ right.nanoseconds)
    }
}

/// The usage of the busiest names in the current and the previous period, in a fixed amount of memory.
///
/// The table is set-associative. A new name replaces the least busy one in its set, so rare names replace each other and
/// busy names stay. A name's usage from before a replacement is lost.
package final class UsageTable {
    private struct Entry {
        var hash: UInt64 = 0
        var nameByteCount = 0
        var current = Usage()
        var previous = Usage()

        var total: Usage { current + previous }
        /// A request counts as much as a kilobyte or a millisecond.
        var weight: Int { total.requestCount &+ total.byteCount >> 10 &+ total.nanoseconds >> 20 }
    }

    /// Longer names are truncated.
    static var nameByteCountMax: Int { 192 }
    private static var entryCount: Int { 512 }
    private static var setLength: Int { 8 }

    @safe @exclusivity(unchecked) private var entries = [Entry](repeating: Entry(), count: entryCount)
    private var names = [UInt8](repeating: 0, count: entryCount * nameByteCountMax)

    /// Does not allocate.
    func add(_ usage: Usage, to fullName: RawSpan) {
        let name = fullName.extracting(first: Self.nameByteCountMax)
        let hash = hash64(name)
        let start = Int(hash % UInt64(Self.entryCount / Self.setLength)) * Self.setLength
        var lightest = start
        for index in start..<start + Self.setLength {
            if entries[index].hash == hash { return entries[index].current = entries[index].current + usage }
            if entries[index].weight < entries[lightest].weight { lightest = index }
        }
        entries[lightest] = Entry(hash: hash, nameByteCount: name.byteCount, current: usage)
        let offset = lightest * Self.nameByteCountMax
        unsafe name.withUnsafeBytes { unsafe names.replaceSubrange(offset..<offset + $0.count, with: $0) }
    }

    func beginPeriod() {
        for index in entries.indices {
            (entries[index].previous, entries[index].current) = (entries[index].current, Usage())
        }
    }

    package func busiest(_ count: Int, by measure: Usage.Measure) -> [(name: [UInt8], usage: Usage)] {
        let used = entries.indices.map { (index: $0, usage: entries[$0].total) }.filter { $0.usage.requestCount > 0 }
        return used.sorted { $0.usage[measure] > $1.usage[measure] }.prefix(count).map { index, usage in
            (Array(names[(index * Self.nameByteCountMax)...].prefix(entries[index].nameByteCount)), usage)
        }
    }
}
