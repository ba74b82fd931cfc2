import CoreTypes

/// The parameters of a load: request types, connections, duration and validation.
package struct LoadPlan: Sendable {
    /// How requests are chosen.
    package enum Choice: Sendable {
        /// Gets and sets of random keys; `readShare` is 0...1.
        case uniform(readShare: Double)
        /// One operation on random keys.
        case random(Operation)
        /// Creates znodes until the duration ends, each connection in its own directory.
        case growing
        /// Runs one operation once on every key, with the keys distributed over the connections.
        case pass(Operation)
        /// Runs one operation on the znodes that `growing` created: the first `counts[i]` keys in the directory of
        /// connection `i`.
        case sweep(Operation, counts: [Int])
    }

    typealias Mix = (file: WorkloadFile, tree: TreeShape)

    package var addresses: [ServerAddress]
    package var keySpace: KeySpace
    package var choice: Choice
    /// A workload file, which replaces `choice`.
    var mix: Mix?
    package var valueByteCount = 100
    /// Unless it is constant, a get checks only the length of its value.
    var content = ValueContent.constant
    package var connectionCount = 1
    /// Requests that each connection keeps in flight.
    package var outstandingCount = 1
    package var threadCount = 1
    /// The duration of the load, for choices that have no natural end.
    package var durationNanoseconds: UInt64 = 0
    /// The rate of an open loop, which schedules requests regardless of replies. Nil for a closed loop.
    package var ratePerSecond: Int?
    /// If true, the n-th most popular key is chosen about 1/n as often as the first. Otherwise keys are uniform.
    package var isZipf = false
    /// The start time, for a run that continues an interrupted one.
    var originNanoseconds: UInt64?
    package var seed: UInt64 = 1
    /// The run fails with a stall if no reply arrives for this long.
    package var stallSeconds: UInt64 = 30
    /// If true, a connection that has had no reply for a second sends a ping, which ends a stall of ZooKeeper.
    var pingsWhenStalled = false
    /// False for a server that returns constants. Only the order, length and error code of replies are then checked.
    package var checksContent = true
    /// If true, a `sync` precedes each read, and the pair counts as one request.
    package var syncsBeforeReads = false
    /// If true, etcd's reads are serializable instead of linearizable.
    var readsLocally = false
    /// If true, a disconnection ends the run instead of failing it. Used when the server is about to be killed.
    package var toleratesDisconnection = false

    package init(addresses: [ServerAddress], keySpace: KeySpace, choice: Choice) {
        self.addresses = addresses
        self.keySpace = keySpace
        self.choice = choice
    }

    /// Returns the value of every znode. Requests replace its first eight bytes with the digits of the key.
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

    /// The random numbers of the thread whose first connection has this number.
    func generator(firstNumber: Int) -> SplitMix64 { SplitMix64(seed: seed &+ UInt64(firstNumber) &* 0x9E37_79B9) }

    /// Chooses a key from the upper 32 bits of `random`.
    @inline(__always)
    func key(_ random: UInt64) -> UInt32 {
        let count = UInt64(keySpace.keyCount)
        guard isZipf else { return UInt32(truncatingIfNeeded: ((random >> 32) &* count) >> 32) }
        return UInt32(Zipf.key(random, among: keySpace.keyCount))
    }

    /// A random 32-bit number below this threshold selects a get.
    var readThreshold: UInt32 {
        guard case .uniform(let share) = choice else { return 0 }
        return UInt32(min(max(share, 0), 1) * Double(UInt32.max))
    }

    /// The operation of a single-operation choice.
    var passOperation: Operation {
        switch choice {
        case .uniform, .growing: .create
        case .random(let operation), .pass(let operation), .sweep(let operation, _): operation
        }
    }

    var operations: [Operation] { isUniform ? [.get, .set] : [passOperation] }

    /// The distance between consecutive keys of one connection.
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
