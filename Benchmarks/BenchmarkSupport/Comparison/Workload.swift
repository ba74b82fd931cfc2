/// A request type and its concurrency.
///
/// `set/16x8` keeps 8 sets in flight on each of 16 connections. `set/16x8/1024` uses 1024-byte values. `set/16x8@5000`
/// sends 5000 sets per second, with at most 8 in flight per connection. A workload file can replace the kind.
package struct Workload: Sendable, Equatable, CustomStringConvertible {
    package enum Kind: String, Sendable, CaseIterable {
        case set, get
        /// Nine gets to one set.
        case mixed
        /// Like `mixed`, but keys follow a Zipf distribution.
        case zipf
        /// Sets of keys that follow a Zipf distribution.
        case zipfSet = "zipf-set"
        /// As many gets as sets.
        case half
        case exists, list, multi, create, sequential, delete
        /// The operations of a workload file.
        case file

        /// True for kinds that create their own znodes and delete them afterwards.
        package var grows: Bool { self == .create || self == .sequential || self == .delete }
        var isZipf: Bool { self == .zipf || self == .zipfSet }
    }

    package static let valueByteCountMax = 64 << 20
    package static let ratePerSecondMax = 10_000_000
    private static let nameByteCounts = KeySpace.usualNameByteCount...1000
    /// The largest value that fits into one HTTP/2 frame together with the longest key.
    private static let etcdValueByteCountMax = 16_000

    package var kind: Kind
    package var connectionCount: Int
    package var outstandingCount: Int
    /// The value size, or nil to use the run's default size.
    package var valueByteCount: Int?
    /// The number of children to list. Nil for kinds other than `list`.
    package var childCount: Int?
    /// The length of the listed names, or nil for the usual one.
    var nameByteCount: Int?
    /// The request rate of an open loop, or nil for a closed loop.
    package var ratePerSecond: Int?
    package private(set) var file: WorkloadFile?

    var writes: Bool { file?.weights.keys.contains(where: \.isWrite) ?? ![.get, .exists, .list].contains(kind) }

    package init(_ kind: Kind, _ connectionCount: Int, _ outstandingCount: Int, valueByteCount: Int? = nil) {
        self.kind = kind
        self.connectionCount = connectionCount
        self.outstandingCount = outstandingCount
        self.valueByteCount = valueByteCount
    }

    /// Parses the format of `description`, such as `set/16x8` or `set/16x8/1024`.
    package init(parsing text: String) throws {
        let halves = text.split(separator: "@", maxSplits: 1, omittingEmptySubsequences: false)
        var parts = halves[0].split(separator: "/", omittingEmptySubsequences: false)
        var file: WorkloadFile?
        var nameByteCount: Int?
        let isBuiltIn = BuiltInWorkloads.names.contains(String(parts[0]))
        if let end = parts.lastIndex(where: { $0.hasSuffix(".workload") }) ?? (isBuiltIn ? 0 : nil) {
            let found = try WorkloadFile.load(parts[...end].joined(separator: "/"))
            parts.replaceSubrange(...end, with: [Kind.file.rawValue[...]])
            if parts.count == 1 { parts.append("\(found.sessionCount)x\(found.outstandingCount)") }
            file = found
        }
        if parts.count == 4, parts[0] == "list", let length = Int(parts[3]), Self.nameByteCounts ~= length {
            parts.removeLast()
            nameByteCount = length
        }
        let shape = (parts.dropFirst().first ?? "").split(separator: "x")
        let size = parts.count == 3 ? Int(parts[2]) : nil
        guard 2...3 ~= parts.count, parts.count == 2 || 8...1_000_000 ~= size ?? 0,
            let kind = Kind(rawValue: String(parts[0])), shape.count == 2,
            let connections = Int(shape[0]), let outstanding = Int(shape[1]), 1...10_000 ~= connections,
            1...10_000 ~= outstanding, kind != .file || file != nil && size == nil
        else {
            let kinds = Kind.allCases.filter { $0 != .file }.map(\.rawValue).joined(separator: ", ")
            throw BenchmarkError(
                "'\(text)' is not a workload: use KIND/CONNECTIONSxOUTSTANDING[/BYTES], such as set/16x8 or"
                    + " set/16x8/1024; BYTES is 8 to 1,000,000, and KIND is one of \(kinds); or use FILE.workload or one of"
                    + " \(BuiltInWorkloads.names.joined(separator: ", ")), without BYTES")
        }
        self.init(kind, connections, outstanding, valueByteCount: kind == .list ? nil : size)
        self.file = file
        self.nameByteCount = nameByteCount
        if kind == .list { childCount = size ?? 100 }
        guard halves.count == 2 else { return }
        guard let rate = Int(halves[1]), 1...Self.ratePerSecondMax ~= rate, !kind.grows else {
            throw BenchmarkError(
                "'\(text)' is not a workload: the rate after @ must be 1 to \(Self.ratePerSecondMax) per second,"
                    + " and create, sequential and delete do not accept a rate")
        }
        ratePerSecond = rate
    }

    /// Returns this workload as an open loop with the given rate.
    package func at(_ ratePerSecond: Int) -> Workload {
        var open = self
        open.ratePerSecond = ratePerSecond
        return open
    }

    /// Throws unless every server supports this workload.
    ///
    /// - Parameter usualByteCount: the run's default value size.
    package func check(_ recipes: [ServerRecipe], usualByteCount: Int) throws {
        let getsValues = [.get, .mixed, .zipf].contains(kind)
        if recipes.contains(where: \.isEtcd) {
            guard file?.runsOnEtcd ?? ((getsValues || kind == .set) && ratePerSecond == nil),
                file?.valueByteCounts?.upperBound ?? max(usualByteCount, valueByteCount ?? 0)
                    <= Self.etcdValueByteCountMax
            else {
                throw BenchmarkError(
                    """
                    cannot run \(self): etcd supports only closed loops of set, get, mixed and zipf, and workload \
                    files of get, set and create without watches or ephemerals, with values of
                    """
                        + " up to \(Self.etcdValueByteCountMax) bytes; remove etcd from --servers")
            }
        }
        guard recipes.contains(where: { $0.program == .floor }) else { return }
        if (getsValues || kind == .half) && valueByteCount != nil {
            throw BenchmarkError(
                """
                the floor server returns values of one size only; set it with --value-bytes instead of in the \
                workload
                """)
        }
        let isPlain = file.map { $0.runsOnEtcd && $0.valueByteCounts == nil } ?? true
        if [.list, .multi, .sequential].contains(kind) || !isPlain || valueByteCount ?? usualByteCount > 260_000 {
            throw BenchmarkError("the floor server does not support \(self); remove floor from --servers")
        }
    }

    package var description: String {
        let size = [childCount ?? valueByteCount, nameByteCount].compactMap { $0.map { "/\($0)" } }.joined()
        return
            "\(file?.name ?? kind.rawValue)/\(connectionCount)x\(outstandingCount)\(size)\(ratePerSecond.map { "@\($0)" } ?? "")"
    }

    /// The default workloads for a standalone server.
    package static let canonical = [
        Workload(.set, 1, 1), Workload(.set, 16, 8), Workload(.set, 64, 32), Workload(.get, 16, 8),
        Workload(.mixed, 16, 8), Workload(.create, 16, 8),
    ]

    /// The default workloads for a cluster: small sets, large sets, gets and a mix, each at three concurrency levels.
    package static let canonicalOfCluster = [(1, 1), (16, 8), (64, 32)].flatMap { connections, outstanding in
        [
            Workload(.set, connections, outstanding), Workload(.set, connections, outstanding, valueByteCount: 1024),
            Workload(.get, connections, outstanding), Workload(.mixed, connections, outstanding),
        ]
    }

    /// Returns the load plan for this workload.
    func plan(addresses: [ServerAddress], keySpace: KeySpace) throws -> LoadPlan {
        let choice: LoadPlan.Choice =
            switch kind {
            case .set, .zipfSet: .uniform(readShare: 0)
            case .half: .uniform(readShare: 0.5)
            case .get, .file: .uniform(readShare: 1)
            case .mixed, .zipf: .uniform(readShare: 0.9)
            case .exists: .random(.exists)
            case .list: .random(.list)
            case .multi: .random(.multi)
            case .create, .sequential, .delete: .growing
            }
        var space = keySpace
        if kind.grows {
            // Use a new root for each run, so that sequence numbers start at 0 and an aborted run causes no conflicts.
            let root = "bench-" + String(monotonicNanoseconds() / 1_000_000, radix: 36)
            space = try KeySpace(root: root, keyCount: KeySpace.keyCountMax, depth: max(3, keySpace.depth))
            space.parent = keySpace.parent
            space.isSequential = kind == .sequential
        }
        var plan = LoadPlan(addresses: addresses, keySpace: space, choice: choice)
        plan.ratePerSecond = ratePerSecond
        plan.isZipf = kind.isZipf
        plan.connectionCount = connectionCount
        plan.outstandingCount = outstandingCount
        return plan
    }
}
