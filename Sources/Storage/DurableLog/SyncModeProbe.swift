internal import CoreTypes
package import PosixIO
package import SystemPackage

/// Finds the sync modes that a file system supports, and measures their speed.
package enum SyncModeProbe {
    package struct Result: Sendable, Equatable {
        package var mode: SyncMode
        /// Median time of a durable write of 4 KiB.
        package var medianNanoseconds: UInt64
        /// The shortest time, which approximates the cost on an otherwise idle disk.
        package var bestNanoseconds: UInt64
    }

    /// The name of the probe file. It must not clash with other files, because an existing file is removed.
    private static let name = "log-probe"
    private static let roundCounts = 6...64
    /// The time budget of the sync mode probe. Once the timed writes have taken this long, the probe stops, provided
    /// that it has timed each mode twice.
    private static let budgetNanoseconds: UInt64 = 60_000_000
    private static let modes = [SyncMode.direct, .dataSync, .syncCall]

    /// Times writes to a small temporary file in a directory.
    ///
    /// - Returns: the supported modes, in order of preference. Empty if the probe lacks disk space or a file
    ///   descriptor, so that an existing log can still be opened.
    package static func run(_ fileSystem: any FileSystem, _ directory: FilePath) throws(FileError) -> [Result] {
        let path = directory.appending(name)
        if try fileSystem.exists(path) { try fileSystem.remove(path) }
        do throws(FileError) {
            let results = try measure(fileSystem, path)
            try fileSystem.remove(path)
            return results
        } catch {
            guard error.isTransient else { throw error }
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
                // Each mode has its own block. Otherwise a direct write would pay for evicting another mode's cached
                // page.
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

    /// Times the sync modes in alternation, so that a briefly busy disk affects all of them. Runs extra rounds as long
    /// as `choose` would reject the most preferred mode. A wrong choice would last until the log is closed, and the
    /// disk is busiest at startup, when the probe runs.
    ///
    /// - Parameter write: durably writes one block in the mode with the given index in the preference order. Returns
    ///   the duration, or nil if the mode is unsupported.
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

    /// Returns the most preferred sync mode whose best or median time is within 20% of the fastest mode's. Both
    /// measures count, because either one alone is too sensitive to a few writes. Without results, returns the most
    /// preferred mode, `direct`; the log writer then detects whether the file system supports it.
    package static func choose(_ results: [Result]) -> SyncMode {
        func keepsUp(_ result: Result, by time: (Result) -> UInt64) -> Bool {
            results.allSatisfy { time(result) <= time($0) + time($0) / 5 }
        }
        return results.first { keepsUp($0, by: \.bestNanoseconds) || keepsUp($0, by: \.medianNanoseconds) }?.mode
            ?? .direct
    }
}
