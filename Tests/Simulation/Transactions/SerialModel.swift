import CoreTypes
import ZnodeTransactions
import ZooKeeperWire

/// One call of a simulated transaction.
enum TransactionStep {
    enum Result: Equatable {
        case done
        case data([UInt8]?)
        case version(Int32?)
        case names([[UInt8]])
        case refused(ErrorCode)
    }

    case get([UInt8])
    /// Only the first call, because a Stat ignores the transaction's own writes.
    case stat([UInt8])
    case list([UInt8], ChildRange)
    case create([UInt8], [UInt8]?, isSequential: Bool = false)
    case set([UInt8], [UInt8]?)
    case delete([UInt8])

    /// - Throws: if the view cannot be read.
    func run(in draft: inout TransactionDraft, acl: ACL) throws(ViewFailure) -> Result {
        do throws(ViewFailure) {
            switch self {
            case .get(let path): return .data(try draft.data(at: path))
            case .stat(let path): return .version(try draft.stat(at: path)?.version)
            case .list(let path, let range): return .names(try draft.childNames(of: path, in: range))
            case .create(let path, let data, let isSequential):
                let mode = isSequential ? CreateMode.persistentSequential : .persistent
                return .names([try draft.create(path, data, mode: mode, acl: acl)])
            case .set(let path, let data): try draft.perform(.set(data), at: path)
            case .delete(let path): try draft.perform(.delete, at: path)
            }
            return .done
        } catch {
            guard case .refused(let code) = error else { throw error }
            return .refused(code)
        }
    }
}

/// The transactions' subtree under serial execution.
struct SerialModel {
    static let root = Array("/t/x".utf8)
    private static let slash = UInt8(ascii: "/")

    private var znodes: [[UInt8]: (data: [UInt8]?, createCount: Int32, version: Int32)] = [
        Array(Tenant.root.utf8): (nil, 0, 0)
    ]

    mutating func run(_ step: TransactionStep) -> TransactionStep.Result {
        switch step {
        case .get(let path): return znodes[path].map { .data($0.data) } ?? .refused(.noNode)
        case .stat(let path): return .version(znodes[path]?.version)
        case .list(let path, let range):
            guard znodes[path] != nil else { return .refused(.noNode) }
            let names = childNames(of: path).filter(range.contains)
            return .names(Array((range.isDescending ? names.reversed() : names).prefix(range.limit)))
        case .create(var path, let data, let isSequential):
            let parent = Self.parent(of: path)
            guard let number = znodes[parent]?.createCount else { return .refused(.noNode) }
            if isSequential { path += TreeReplay.suffix(number).utf8 }
            guard znodes[path] == nil else { return .refused(.nodeExists) }
            znodes[path] = (data, 0, 0)
            znodes[parent]?.createCount += 1
            return .names([path])
        case .set(let path, let data):
            znodes[path]?.data = data
            znodes[path]?.version += 1
            return znodes[path] == nil ? .refused(.noNode) : .done
        case .delete(let path):
            guard childNames(of: path).isEmpty else { return .refused(.notEmpty) }
            return znodes.removeValue(forKey: path) == nil ? .refused(.noNode) : .done
        }
    }

    private func childNames(of path: [UInt8]) -> [[UInt8]] {
        znodes.keys.filter { Self.parent(of: $0) == path }.map { Array($0.dropFirst(path.count + 1)) }
            .sorted { $0.lexicographicallyPrecedes($1) }
    }

    private static func parent(of path: [UInt8]) -> [UInt8] { Array(path[..<(path.lastIndex(of: slash) ?? 0)]) }
}

/// Draws calls on so few paths and values that conflicts and recurring values are common.
struct StepGenerator {
    var random: SplitMix64

    mutating func transaction() -> [TransactionStep] {
        if random.oneIn(8) { return [.create(SerialModel.root, nil)] }
        let first: [TransactionStep] = random.oneIn(5) ? [.stat(path())] : []
        return first
            + (0...random.index(3)).flatMap { _ -> [TransactionStep] in
                let path = path()
                return switch random.index(13) {
                case 0, 1: [.create(path, data())]
                case 2, 3, 4: [.get(path), .set(path, data())]
                case 5: [.set(path, data())]
                case 6: [.delete(path)]
                case 7: [.delete(path), .create(path, data())]
                case 8: [.create(SerialModel.root + "/a/b".utf8, data(), isSequential: true)]
                case 9: drain()
                default: [read()]
                }
            }
    }

    /// An update that conflicts with every other one of its kind.
    mutating func hotUpdate() -> [TransactionStep] {
        [
            .create(SerialModel.root, nil), .get(SerialModel.root),
            .set(SerialModel.root, Array("\(random.next())".utf8)),
        ]
    }

    private mutating func drain() -> [TransactionStep] {
        let list = TransactionStep.list(SerialModel.root, ChildRange(limit: 1, isDescending: random.oneIn(2)))
        return [list, .delete(path()), list, .create(path(), nil), list]
    }

    mutating func read() -> TransactionStep {
        if random.oneIn(2) { return .get(path()) }
        let range = ChildRange(
            after: random.oneIn(4) ? name() : nil, before: random.oneIn(4) ? name() : nil,
            limit: random.oneIn(2) ? 1 + random.index(3) : .max, isDescending: random.oneIn(2))
        return .list(random.oneIn(2) ? SerialModel.root : path(), range)
    }

    private mutating func name() -> [UInt8] { [UInt8(ascii: "a") + UInt8(random.index(3))] }

    private mutating func path() -> [UInt8] {
        (0..<(random.oneIn(3) ? 2 : 1)).reduce(SerialModel.root) { path, _ in path + "/".utf8 + name() }
    }

    private mutating func data() -> [UInt8]? {
        let count = random.oneIn(20) ? Limits.inlineDataByteCountMax + 1 : [0, 1, 1, 100][random.index(4)]
        return random.oneIn(10) ? nil : Array(repeating: UInt8(random.index(4)), count: count)
    }
}
