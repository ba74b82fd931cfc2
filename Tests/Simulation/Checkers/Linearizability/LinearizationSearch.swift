import CoreTypes

/// Searches for an order of one partition's operations that explains their results and agrees with real time.
///
/// 1. The invocations and responses of answered operations form a list, ordered by step. An operation may be placed
///    next if its invocation precedes the first remaining response (Wing and Gong, *Testing and Verifying Concurrent
///    Objects*, 1993).
/// 2. Placing an operation removes both its entries from the list. If nothing can be placed, the search backtracks.
/// 3. The set of placed operations and the resulting state are memoized as one fingerprint. A search path that reaches
///    a known fingerprint backtracks at once (Lowe, *Testing for Linearizability*, 2017).
/// 4. Backtracking tries no alternatives to a placement that left the state unchanged, such as a read. If an order that
///    places that operation later works, so does the order that places it now.
/// 5. Operations with an unknown outcome are tried only when nothing else can be placed, and may remain unplaced.
struct LinearizationSearch {
    enum Verdict {
        case linearizable
        /// No order explains the response to `operation`, which is the latest response that the search reached with any
        /// order. The history up to that response is the shortest prefix that is not linearizable.
        case broken(operation: Int, states: [SearchZnode])
        /// The search exceeded the placement limit.
        case undecided
    }

    private struct Frame {
        var operation: Int
        /// The length of the search state's undo log before `operation` was appended to the candidate order.
        /// Backtracking undoes the log to this length.
        var undoCount: Int
        var state: UInt128
        /// Used only if the operation has an unknown outcome. `response` is the list entry at which the search was
        /// stuck when it tried the operation, and `optional` is the operation's index in `optionals`. Backtracking
        /// resumes from there.
        var response: Int
        var optional: Int
    }

    private let partition: SearchPartition
    private var state: SearchState
    /// The invocations and responses that are not yet in the candidate order, as a circular doubly linked list in time
    /// order. Entry 0 is the head, and entry i belongs to operation `owners[i]`. A response has a higher entry number
    /// than its invocation.
    private var next: [Int]
    private var previous: [Int]
    private var owners: [Int]
    private var isResponse: [Bool]
    /// For each operation, the positions of its invocation and its response in the linked list (`next` and `previous`).
    private var entries: [(invocation: Int, response: Int)]
    /// The operations with an unknown outcome, which the search may leave out of the order. Those with a reported zxid
    /// come first, in zxid order, because they most likely took effect.
    private var optionals: [Int]
    private var isPlaced: [Bool]
    private var placedFingerprint: UInt128 = 0
    /// Assumed to be collision-free. Among a hundred million hashes, the probability of a collision is about 10⁻²³.
    private var seen: Set<UInt128> = []
    private var frames: [Frame] = []
    private var answeredLeft = 0
    private(set) var placementCount = 0
    private var furthest = 0
    private var furthestStates: [SearchZnode] = []

    init(_ partition: SearchPartition) {
        self.partition = partition
        let operations = partition.operations
        state = SearchState(znodeCount: partition.paths.count)
        isPlaced = Array(repeating: false, count: operations.count)
        entries = Array(repeating: (0, 0), count: operations.count)
        optionals = operations.indices.filter { operations[$0].isOptional }
        optionals.sort { (operations[$0].hint, $0) < (operations[$1].hint, $1) }
        var events: [(step: Step, operation: Int, isResponse: Bool)] = []
        for index in operations.indices where !operations[index].isOptional {
            events.append((operations[index].invoked, index, false))
            events.append((operations[index].responded, index, true))
            answeredLeft += 1
        }
        events.sort { $0.step < $1.step }
        owners = [-1] + events.map(\.operation)
        isResponse = [false] + events.map(\.isResponse)
        next = (0...events.count).map { $0 == events.count ? 0 : $0 + 1 }
        previous = (0...events.count).map { $0 == 0 ? events.count : $0 - 1 }
        for (index, event) in events.enumerated() {
            if event.isResponse {
                entries[event.operation].response = index + 1
            } else {
                entries[event.operation].invocation = index + 1
            }
        }
    }

    // MARK: The search

    mutating func run(placementCountMax: Int) -> Verdict {
        var cursor = next[0]
        var optional = 0
        while answeredLeft > 0 {
            if placementCount > placementCountMax { return .undecided }
            if !isResponse[cursor] {
                cursor = place(owners[cursor]) ? next[0] : next[cursor]
                optional = 0
                continue
            }
            note(cursor)
            if placeOptional(from: optional, before: cursor) {
                cursor = next[0]
                optional = 0
            } else if let frame = backtrack() {
                let isOptional = partition.operations[frame.operation].isOptional
                cursor = isOptional ? frame.response : next[entries[frame.operation].invocation]
                optional = isOptional ? frame.optional + 1 : 0
            } else {
                return .broken(operation: owners[furthest], states: furthestStates)
            }
        }
        return .linearizable
    }

    /// Remembers the latest response in the history that the search has reached with any candidate order, and the znode
    /// states at that point, for the failure report.
    private mutating func note(_ response: Int) {
        guard response > furthest else { return }
        furthest = response
        furthestStates = state.znodes
    }

    private mutating func placeOptional(from first: Int, before response: Int) -> Bool {
        let step = partition.operations[owners[response]].responded
        for index in optionals.indices.dropFirst(first) {
            let operation = optionals[index]
            if !isPlaced[operation], partition.operations[operation].invoked < step,
                place(operation, response: response, optional: index)
            {
                return true
            }
        }
        return false
    }

    /// Tries to append an operation to the candidate order. Returns false if the current znode states contradict the
    /// operation's results, or if the search has already explored the same set of operations with the same resulting
    /// state.
    private mutating func place(_ operation: Int, response: Int = 0, optional: Int = 0) -> Bool {
        placementCount += 1
        let frame = Frame(
            operation: operation, undoCount: state.undoCount, state: state.fingerprint, response: response,
            optional: optional)
        let wanted = partition.operations[operation]
        let actions = partition.actions[wanted.actions]
        guard wanted.isOptional ? state.mayExecute(actions) : state.executes(actions) else { return false }
        let mark = LinearizationSearch.fingerprint(of: operation)
        let hasChanged = state.undoCount > frame.undoCount
        if hasChanged, !seen.insert((placedFingerprint ^ mark) &+ state.fingerprint).inserted {
            state.undo(to: frame.undoCount, fingerprint: frame.state)
            return false
        }
        // An operation with an unknown outcome may be left out of the order. If it changes no znode, including it
        // cannot help to explain any other result.
        if wanted.isOptional && !hasChanged { return false }
        placedFingerprint ^= mark
        isPlaced[operation] = true
        frames.append(frame)
        if !wanted.isOptional {
            answeredLeft -= 1
            unlink(entries[operation].invocation)
            unlink(entries[operation].response)
        }
        return true
    }

    /// Removes operations from the end of the candidate order, up to and including the last one that changed a znode,
    /// and returns the frame of that operation. Returns nil if no operation in the order changed a znode.
    private mutating func backtrack() -> Frame? {
        while let frame = frames.popLast() {
            let hasChanged = state.undoCount > frame.undoCount
            state.undo(to: frame.undoCount, fingerprint: frame.state)
            placedFingerprint ^= LinearizationSearch.fingerprint(of: frame.operation)
            isPlaced[frame.operation] = false
            if !partition.operations[frame.operation].isOptional {
                answeredLeft += 1
                relink(entries[frame.operation].response)
                relink(entries[frame.operation].invocation)
            }
            if hasChanged { return frame }
        }
        return nil
    }

    private mutating func unlink(_ entry: Int) {
        next[previous[entry]] = next[entry]
        previous[next[entry]] = previous[entry]
    }

    private mutating func relink(_ entry: Int) {
        next[previous[entry]] = entry
        previous[next[entry]] = entry
    }

    private static func fingerprint(of operation: Int) -> UInt128 {
        let low = mixedBits(UInt64(operation) << 1)
        return UInt128(mixedBits(low ^ 0xA076_1D64_78BD_642F)) << 64 | UInt128(low)
    }
}
