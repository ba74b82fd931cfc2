internal import CoreTypes
package import PosixIO
package import SystemPackage

/// Finds out which ways of making a group durable a file system supports, and how fast they are.
package enum SyncModeProbe {
    package struct Result: Sendable, Equatable {
        package var mode: SyncMode
        /// Median time of a durable write of 4 KiB.
        package var medianNanoseconds: UInt64
        /// The shortest time: what the mode costs when nobody else uses the disk.
        package var bestNanoseconds: UInt64
    }

    /// A name that nobody else's file has: one that is there is removed.
    private static let name = "log-probe"
    private static let roundCounts = 6...64
    /// Beyond this time two rounds are enough.
    private static let budgetNanoseconds: UInt64 = 60_000_000
    private static let modes = [SyncMode.direct, .dataSync, .syncCall]

    /// Writes to a small file of its own in a directory, and removes it.
    ///
    /// - Returns: the modes that work, in the order of preference; none if there is no room to find out, or no descriptor:
    ///   a log that is there is opened all the same.
    package static func run(_ fileSystem: any FileSystem, _ directory: FilePath) throws(FileError) -> [Result] {
        let path = directory.appending(name)
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
        do throws(FileError) {
            let results = try measure(fileSystem, path)
            try fileSystem.remove(path)
            return results
        } catch {
            guard error.isPassing else { throw error }
            if try fileSystem.exists(path) { try fileSystem.remove(path) }
            return []
        }
    }

    private static func measure(_ fileSystem: any FileSystem, _ path: FilePath) throws(FileError) -> [Result] {
        let block = AlignedBuffer(byteCount: Layout.blockByteCount)
        let made = try fileSystem.open(path, [.write, .create])
        for index in modes.indices {
            try made.write(block.bytes(0..<Layout.blockByteCount), at: UInt64(index * Layout.blockByteCount))
        }
        try made.syncAll()
        var files: [(any File)?] = []
        for mode in modes {
            files.append(try ifSupported { () throws(FileError) in try fileSystem.open(path, mode.fileOptions) })
        }
        return try compare { (index) throws(FileError) in
            guard let file = files[index] else { return nil }
            return try ifSupported { () throws(FileError) in
                let before = MonotonicClock.nanoseconds
                // A block for each: a direct write would pay for dropping what another mode has left in the page cache.
                try file.write(block.bytes(0..<Layout.blockByteCount), at: UInt64(index * Layout.blockByteCount))
                if modes[index] == .syncCall { try file.sync() }
                return MonotonicClock.nanoseconds - before
            }
        }
    }

    private static func ifSupported<Value>(_ call: () throws(FileError) -> Value) throws(FileError) -> Value? {
        do {
            return try call()
        } catch {
            guard error.errno == .invalidArgument else { throw error }
            return nil
        }
    }

    /// The modes take turns, so that a disk that is busy for a moment is busy for all of them. Rounds go on while the preferred
    /// one is behind: the choice is for life, and a start is when others use the disk most.
    ///
    /// - Parameter write: makes a block durable in the mode of that place in the order of preference, and says how long it took;
    ///   nil if the mode does not work.
    static func compare(_ write: (Int) throws(FileError) -> UInt64?) throws(FileError) -> [Result] {
        var times: [[UInt64]?] = modes.map { _ in [] }
        var (results, spent) = ([Result](), UInt64(0))
        for round in 1...roundCounts.upperBound {
            for index in modes.indices where times[index] != nil {
                let time = try write(index)
                if let time { times[index]?.append(time) } else { times[index] = nil }
                spent += time ?? 0
            }
            results = zip(modes, times).compactMap { mode, times in
                guard let sorted = times?.sorted() else { return nil }
                return Result(mode: mode, medianNanoseconds: sorted[sorted.count / 2], bestNanoseconds: sorted[0])
            }
            if round >= 2, spent > budgetNanoseconds { break }
            if round >= roundCounts.lowerBound, choose(results) == results.first?.mode { break }
        }
        return results
    }

    /// The most preferred mode that is within a fifth of the fastest, by its best time or by its median: either alone is at the
    /// mercy of a few writes. Where none was measured, the most preferred: the writer finds out whether it works.
    package static func choose(_ results: [Result]) -> SyncMode {
        func keepsUp(_ result: Result, by time: (Result) -> UInt64) -> Bool {
            results.allSatisfy { time(result) <= time($0) + time($0) / 5 }
        }
        return results.first { keepsUp($0, by: \.bestNanoseconds) || keepsUp($0, by: \.medianNanoseconds) }?.mode
            ?? .direct
    }
}
