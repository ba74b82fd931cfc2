/// What is asked of a server, and in which shape: `set/16x8` is sets over 16 connections with 8 in flight each,
/// `set/16x8/1024` the same with values of 1024 bytes, `set/16x8@5000` 5000 a second with at most 8 in flight on each.
package struct Workload: Sendable, Equatable, CustomStringConvertible {
    package enum Kind: String, Sendable, CaseIterable {
        case set, get
        /// Nine gets to one set.
        case mixed
        /// The same, of a few popular keys and many rare ones.
        case zipf
        case exists, list, multi, create, sequential, delete

        /// True for those that make their znodes themselves, and delete them again.
        package var grows: Bool { self == .create || self == .sequential || self == .delete }
        var writes: Bool { self != .get && self != .exists && self != .list }
    }

    package static let valueByteCountMax = 64 << 20
    package static let ratePerSecondMax = 10_000_000
    /// With the longest key it fits into one frame of HTTP/2.
    private static let etcdValueByteCountMax = 16_000

    package var kind: Kind
    package var connectionCount: Int
    package var outstandingCount: Int
    /// The size of a value; nil for the size that the run gives to all workloads.
    package var valueByteCount: Int?
    /// How many children a list has; nil for other kinds.
    package var childCount: Int?
    /// That of an open loop.
    package var ratePerSecond: Int?

    package init(_ kind: Kind, _ connectionCount: Int, _ outstandingCount: Int, valueByteCount: Int? = nil) {
        self.kind = kind
        self.connectionCount = connectionCount
        self.outstandingCount = outstandingCount
        self.valueByteCount = valueByteCount
    }

    /// Reads `set/16x8` and `set/16x8/1024`, as `description` writes it.
    package init(parsing text: String) throws {
        let halves = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        let parts = halves[0].split(separator: "/", omittingEmptySubsequences: false)
        let shape = (parts.dropFirst().first ?? "").split(separator: "x")
        let size = parts.count == 3 ? Int(parts[2]) : nil
        guard 2...3 ~= parts.count, parts.count == 2 || 8...1_000_000 ~= size ?? 0,
            let kind = Kind(rawValue: String(parts[0])), shape.count == 2,
            let connections = Int(shape[0]), let outstanding = Int(shape[1]), 1...10_000 ~= connections,
            1...10_000 ~= outstanding
        else {
            let kinds = Kind.allCases.map(\.rawValue).joined(separator: ", ")
            throw BenchmarkError(
                "'\(text)' is not a workload: write KIND/CONNECTIONSxOUTSTANDING, or the same with /BYTES of a value (8"
                    + " to 1,000,000) behind it, with a kind of \(kinds), for example set/16x8 or set/16x8/1024")
        }
        self.init(kind, connections, outstanding, valueByteCount: kind == .list ? nil : size)
        if kind == .list { childCount = size ?? 100 }
        guard halves.count == 2 else { return }
        guard let rate = Int(halves[1]), 1...Self.ratePerSecondMax ~= rate, !kind.grows else {
            throw BenchmarkError(
                "'\(text)' is not a workload: behind @ stand 1 to \(Self.ratePerSecondMax) requests a second, of a"
                    + " kind that neither creates nor deletes")
        }
        ratePerSecond = rate
    }

    /// The same as an open loop.
    package func at(_ ratePerSecond: Int) -> Workload {
        var open = self
        open.ratePerSecond = ratePerSecond
        return open
    }

    /// Throws unless all servers can be given this work.
    ///
    /// - Parameter usualByteCount: the size of a value that the run gives to all workloads.
    package func check(_ recipes: [ServerRecipe], usualByteCount: Int) throws {
        let getsValues = [.get, .mixed, .zipf].contains(kind)
        if recipes.contains(where: \.isEtcd) {
            guard getsValues || kind == .set, ratePerSecond == nil,
                max(usualByteCount, valueByteCount ?? 0) <= Self.etcdValueByteCountMax
            else {
                throw BenchmarkError(
                    "\(self): etcd is sent set, get, mixed and zipf, in a closed loop, with values of"
                        + " \(Self.etcdValueByteCountMax) bytes at most: leave it out with --servers")
            }
        }
        guard recipes.contains(where: { $0.program == .floor }) else { return }
        if getsValues && valueByteCount != nil {
            throw BenchmarkError("the floor answers values of one size: give it by --value-bytes, not by a workload")
        }
        if [.list, .multi, .sequential].contains(kind) || valueByteCount ?? usualByteCount > 260_000 {
            throw BenchmarkError("the floor does not answer \(self): leave it out with --servers")
        }
    }

    package var description: String {
        let size = (childCount ?? valueByteCount).map { "/\($0)" } ?? ""
        return "\(kind.rawValue)/\(connectionCount)x\(outstandingCount)\(size)\(ratePerSecond.map { "@\($0)" } ?? "")"
    }

    /// What is run when nothing is asked for: the rows of the design's table for one server.
    package static let canonical = [
        Workload(.set, 1, 1), Workload(.set, 16, 8), Workload(.set, 64, 32), Workload(.get, 16, 8),
        Workload(.mixed, 16, 8), Workload(.create, 16, 8),
    ]

    /// What is run on a cluster when nothing is asked for: small and large sets, gets and both, in three shapes.
    package static let canonicalOfCluster = [(1, 1), (16, 8), (64, 32)].flatMap { connections, outstanding in
        [
            Workload(.set, connections, outstanding), Workload(.set, connections, outstanding, valueByteCount: 1024),
            Workload(.get, connections, outstanding), Workload(.mixed, connections, outstanding),
        ]
    }

    /// The generator's plan for it.
    func plan(addresses: [ServerAddress], keySpace: KeySpace) throws -> LoadPlan {
        let choice: LoadPlan.Choice =
            switch kind {
            case .set: .uniform(readShare: 0)
            case .get: .uniform(readShare: 1)
            case .mixed, .zipf: .uniform(readShare: 0.9)
            case .exists: .random(.exists)
            case .list: .random(.list)
            case .multi: .random(.multi)
            case .create, .sequential, .delete: .growing
            }
        var space = keySpace
        if kind.grows {
            // A name for each run: a sequence begins at 0, and a run that broke off is in nobody's way.
            let root = "bench-" + String(monotonicNanoseconds() / 1_000_000, radix: 36)
            space = try KeySpace(root: root, keyCount: KeySpace.keyCountMax, depth: max(3, keySpace.depth))
            space.isSequential = kind == .sequential
        }
        var plan = LoadPlan(addresses: addresses, keySpace: space, choice: choice)
        plan.ratePerSecond = ratePerSecond
        plan.isZipf = kind == .zipf
        plan.connectionCount = connectionCount
        plan.outstandingCount = outstandingCount
        return plan
    }
}
