internal import ZooKeeperWire

/// A set of long names in byte order. Neighbors store their common prefix once.
struct OrderedNames {
    private struct Chunk {
        var prefix: [UInt8]
        /// Sorted, and never empty.
        var rests: [[UInt8]]

        var byteCount: Int { rests.reduce(prefix.count) { $0 + $1.count + OrderedNames.overheadByteCount } }

        init(_ names: ArraySlice<[UInt8]>) {
            let count = zip(names.first ?? [], names.last ?? []).prefix { $0 == $1 }.count
            prefix = Array(names.first?.prefix(count) ?? [])
            rests = names.map { Array($0[count...]) }
        }

        func name(at index: Int) -> [UInt8] { prefix + rests[index] }

        /// The number of names that precede one.
        func count(before name: [UInt8]) -> Int {
            guard name.starts(with: prefix) else { return name.precedes(prefix) ? 0 : rests.count }
            let rest = Array(name[prefix.count...])
            return rests.partitionPoint { $0.precedes(rest) }
        }
    }

    private var chunks: [Chunk] = []
    private(set) var count = 0
    private(set) var byteCount = 0

    private static let chunkCountMax = 128
    private static let overheadByteCount = 48

    mutating func insert(_ name: [UInt8]) {
        let (place, index) = position(of: name)
        if place < chunks.count, index < chunks[place].rests.count, chunks[place].name(at: index) == name { return }
        count += 1
        guard place < chunks.count else { return replace(0..<0, with: [name]) }
        if chunks[place].rests.count < Self.chunkCountMax, name.starts(with: chunks[place].prefix) {
            chunks[place].rests.insert(Array(name[chunks[place].prefix.count...]), at: index)
            byteCount += name.count - chunks[place].prefix.count + Self.overheadByteCount
        } else {
            var names = chunks[place].rests.indices.map(chunks[place].name)
            names.insert(name, at: index)
            replace(place..<place + 1, with: names)
        }
    }

    /// Calls `body` with the names beyond an exclusive bound, until it returns false.
    func forEach<Failure: Error>(
        beyond start: [UInt8]?, isDescending: Bool, _ body: ([UInt8]) throws(Failure) -> Bool
    ) throws(Failure) {
        // No name contains the bytes 0 and 255.
        let (first, index) = position(of: isDescending ? start ?? [.max] : (start ?? []) + [0])
        let step = isDescending ? -1 : 1
        for place in stride(from: first, to: isDescending ? -1 : chunks.count, by: step) where !chunks.isEmpty {
            let count = chunks[place].rests.count
            let bound = place == first ? index : isDescending ? count : 0
            for index in stride(from: isDescending ? bound - 1 : bound, to: isDescending ? -1 : count, by: step) {
                guard try body(chunks[place].name(at: index)) else { return }
            }
        }
    }

    /// The chunk to which a name belongs, and the number of its names that precede it.
    private func position(of name: [UInt8]) -> (place: Int, index: Int) {
        let place = max(chunks.partitionPoint { !name.precedes($0.name(at: 0)) } - 1, 0)
        return (place, chunks.isEmpty ? 0 : chunks[place].count(before: name))
    }

    private mutating func replace(_ places: Range<Int>, with names: [[UInt8]]) {
        let half = names.count / 2
        let parts = (names.count > Self.chunkCountMax ? [names[..<half], names[half...]] : [names[...]]).map(Chunk.init)
        byteCount += parts.reduce(0) { $0 + $1.byteCount } - chunks[places].reduce(0) { $0 + $1.byteCount }
        chunks.replaceSubrange(places, with: parts)
    }
}

extension Array {
    /// The number of leading elements that satisfy a condition, which holds for none after them.
    fileprivate func partitionPoint(_ holds: (Element) -> Bool) -> Int {
        var range = indices
        while !range.isEmpty {
            let middle = range.lowerBound + range.count / 2
            range = holds(self[middle]) ? middle + 1..<range.upperBound : range.lowerBound..<middle
        }
        return range.lowerBound
    }
}
