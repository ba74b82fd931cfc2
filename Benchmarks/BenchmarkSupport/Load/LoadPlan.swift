import Glibc

/// What a load generator does: which requests, over how many connections, for how long, and what it checks.
package struct LoadPlan: Sendable {
    /// How requests are chosen.
    package enum Choice: Sendable {
        /// Gets and sets of random keys; `readShare` is 0...1.
        case uniform(readShare: Double)
        /// One operation on random keys.
        case random(Operation)
        /// Creates, each connection under a directory of its own, until time is up.
        case growing
        /// One operation on every key of the space once, the keys dealt out to the connections.
        case pass(Operation)
        /// One operation on the first so-many keys of each connection's own directory: what `growing` made.
        case sweep(Operation, counts: [Int])
    }

    package var addresses: [ServerAddress]
    package var keySpace: KeySpace
    package var choice: Choice
    package var valueByteCount = 100
    package var connectionCount = 1
    /// Requests that each connection keeps in flight.
    package var outstandingCount = 1
    package var threadCount = 1
    /// For choices that do not end by themselves.
    package var durationNanoseconds: UInt64 = 0
    /// Requests become due at this rate whether or not earlier ones are answered: an open loop. nil for a closed one.
    package var ratePerSecond: Int?
    /// The n-th most popular key is chosen about 1/n as often as the first, instead of all alike.
    package var isZipf = false
    /// From when time is counted, for a run that goes on where another one broke off.
    var originNanoseconds: UInt64?
    package var seed: UInt64 = 1
    /// Without any reply for so long the run fails with a stall.
    package var stallSeconds: UInt64 = 30
    /// False for a server that answers constants: then only order, length and error are checked.
    package var checksContent = true
    /// A `sync` is sent with each read, before it; the two count as one request.
    package var syncsBeforeReads = false
    /// A create of what is there already counts as done.
    package var toleratesExisting = false
    /// The end of a connection ends the run instead of failing it: the server is about to be killed.
    package var toleratesDisconnection = false

    package init(addresses: [ServerAddress], keySpace: KeySpace, choice: Choice) {
        self.addresses = addresses
        self.keySpace = keySpace
        self.choice = choice
    }

    /// What every znode holds, apart from its first eight bytes, which are the digits of its key.
    package static func value(byteCount: Int) -> [UInt8] {
        (0..<byteCount).map { UInt8(truncatingIfNeeded: 33 + ($0 &* 167 &+ ($0 >> 3) &* 41) % 94) }
    }
}

extension LoadPlan {
    /// True for gets and sets of random keys.
    var isUniform: Bool {
        if case .uniform = choice { return true }
        return false
    }

    /// True for one operation on random keys.
    var isRandom: Bool {
        if case .random = choice { return true }
        return false
    }

    /// The key for the upper half of a random number.
    @inline(__always)
    func key(_ random: UInt64) -> UInt32 {
        let count = UInt64(keySpace.keyCount)
        guard isZipf else { return UInt32(truncatingIfNeeded: ((random >> 32) &* count) >> 32) }
        let rank = UInt64(pow(Double(count + 1), Double(random >> 32) / 0x1p32)) - 1
        // A prime above any count scatters the ranks: popular keys must not share their pages.
        return UInt32(rank &* 2_654_435_761 % count)
    }

    /// A random 32-bit number below this asks for a get.
    var readThreshold: UInt32 {
        guard case .uniform(let share) = choice else { return 0 }
        return UInt32(min(max(share, 0), 1) * Double(UInt32.max))
    }

    /// The only operation of a choice that has one.
    var passOperation: Operation {
        switch choice {
        case .uniform, .growing: .create
        case .random(let operation), .pass(let operation), .sweep(let operation, _): operation
        }
    }

    /// How far apart the keys of one connection are.
    var keyStride: Int {
        if case .pass = choice { return connectionCount }
        return 1
    }

    /// True when each connection works in a directory of its own.
    var hasOwnDirectories: Bool {
        switch choice {
        case .uniform, .random, .pass: false
        case .growing, .sweep: true
        }
    }
}
