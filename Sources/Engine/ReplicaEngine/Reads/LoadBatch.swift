internal import CoreTypes
internal import Synchronization
internal import ZnodeTree

/// The cold lookups that one thread loads together. More can join until that thread starts.
///
/// Batches therefore form only under load. Their members share the cost of a wake-up and a reader, and keep the
/// disk's queue full, which saves notifications and interrupts.
final class LoadBatch {
    private final class Lookups: Sendable {
        /// The bytes of `list` do not change once `isStarted` is set.
        let state: Mutex<(list: LookupList, isShared: Bool, isStarted: Bool)>

        init(_ list: LookupList) { state = Mutex((list, false, false)) }
    }

    private let lookups: Lookups
    private var members: [(lookups: Range<Int>, completion: () -> Void)]

    /// A larger batch would leave the CPU and the disk idle in turns.
    static let lookupCountMax = 32

    init(_ first: LookupList, completion: @escaping () -> Void) {
        (lookups, members) = (Lookups(first), [(first.lookups.indices, completion)])
    }

    /// Whether the lookups are few, and each probably needs only one row.
    static func isShareable(_ list: LookupList) -> Bool {
        list.lookups.count < lookupCountMax
            && list.lookups.allSatisfy { $0.need != .children && $0.restByteCount == 0 }
    }

    /// Returns false if the batch is full or has started.
    func add(_ more: LookupList, completion: @escaping () -> Void) -> Bool {
        let range = lookups.state.withLock { state -> Range<Int>? in
            let start = state.list.lookups.count
            guard !state.isStarted, start + more.lookups.count <= Self.lookupCountMax else { return nil }
            state.list.add(contentsOf: more)
            state.isShared = true
            return start..<state.list.lookups.count
        }
        if let range { members.append((range, completion)) }
        return range != nil
    }

    /// The work of the loading thread. Everything else in this class runs on the driver.
    func job(_ store: any EngineStore) -> @Sendable () -> Void {
        { [lookups] in
            var (list, isShared, _) = lookups.state.withLock { state in
                state.isStarted = true
                return state
            }
            guard let reader = try? store.makeReader() else { return }
            if isShared { reader.loadPages(of: &list) } else { list.load(with: reader) }
        }
    }

    /// Runs the completions. The tree's reader first finds the loaded rows together, which is faster than a search for
    /// each request.
    ///
    /// - Returns: a new batch for each member of a shared one that has turned out to need a large value.
    func finish(_ shared: SharedTree) -> [LoadBatch] {
        var (list, isShared, _) = lookups.state.withLock { $0 }
        if list.lookups.count <= Self.lookupCountMax { shared.withLock { list.probe(in: &$0) } }
        var unfinished: [LoadBatch] = []
        for member in exchange(&members, with: []) {
            guard isShared, list.lookups[member.lookups].contains(where: { $0.isFound && !$0.isComplete }) else {
                member.completion()
                continue
            }
            var own = list
            own.lookups = Array(list.lookups[member.lookups])
            unfinished.append(LoadBatch(own, completion: member.completion))
        }
        return unfinished
    }
}
