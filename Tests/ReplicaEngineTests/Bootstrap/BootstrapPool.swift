import Consensus
import CoreTypes

@testable import ReplicaEngine

/// Interns bootstrap states and records as small numbers, and memoizes each state's transitions. An explored state is
/// then only a few numbers, and every transition is computed once.
final class BootstrapPool {
    enum Input: Hashable {
        case start
        case connected(replica: Int, incarnation: UInt8)
        case disconnected(replica: Int)
        case received(record: UInt8, replica: Int, incarnation: UInt8)
        case recordIsDurable
    }

    enum Effect {
        case tell(record: UInt8, to: Int)
        case take(record: UInt8)
        /// Adopts a record that lists another incarnation of the replica, so the replica has no vote.
        case takeUnnamed(record: UInt8)
        case refuse(String)
    }

    private struct Step: Hashable {
        var formation: Int
        var input: Input
    }

    /// No record.
    static let none: UInt8 = 0
    /// No record, but the data of a former standalone server.
    static let alone: UInt8 = 255
    private static let numbers = (1...3).map { ReplicaID(rawValue: UInt8($0)) }

    /// The replica that used to be standalone, if any.
    private let aloneReplica: Int?
    private static let aloneCluster = ClusterID(Identifier128(high: 99, low: 0))
    private var formations: [ClusterBootstrap] = []
    private var numberOfBootstrap: [ClusterBootstrap: Int] = [:]
    private var records: [BootstrapRecord] = []
    private var results: [Step: (formation: Int, effects: [Effect])] = [:]

    init(aloneReplica: Int?) { self.aloneReplica = aloneReplica }

    static func identity(_ replica: Int, _ incarnation: UInt8) -> ReplicaIdentity {
        ReplicaIdentity(
            replica: numbers[replica],
            incarnation: Incarnation(Identifier128(high: UInt64(replica), low: UInt64(incarnation))))
    }

    /// Returns the number of the bootstrap state with which a process starts.
    func make(replica: Int, incarnation: UInt8, life: UInt8, disk: UInt8) -> Int {
        guard let configured = ConfiguredMembers(voters: BootstrapPool.numbers, observers: []) else {
            invariantBroken("three voters are no members", #fileID, #line)
        }
        let isAlone = replica == aloneReplica && incarnation == 1 && disk == BootstrapPool.none
        return number(
            of: ClusterBootstrap(
                own: BootstrapPool.identity(replica, incarnation), configured: configured, founding: record(disk),
                alone: isAlone ? BootstrapPool.aloneCluster : nil,
                drawn: ClusterID(Identifier128(high: UInt64(replica) + 1, low: UInt64(life)))))
    }

    func step(_ formation: Int, _ input: Input) -> (formation: Int, effects: [Effect]) {
        let step = Step(formation: formation, input: input)
        if let known = results[step] { return known }
        var next = formations[formation]
        var effects: [BootstrapEffect] = []
        switch input {
        case .start: next.start(into: &effects)
        case .connected(let replica, let incarnation):
            next.connected(BootstrapPool.identity(replica, incarnation), into: &effects)
        case .disconnected(let replica): next.disconnected(BootstrapPool.numbers[replica])
        case .received(let number, let replica, let incarnation):
            let voters = number == BootstrapPool.alone ? [] : BootstrapPool.numbers
            let facts = BootstrapFacts(configuredVoters: voters, founding: record(number))
            next.received(facts, from: BootstrapPool.identity(replica, incarnation), into: &effects)
        case .recordIsDurable: next.recordIsDurable(into: &effects)
        }
        let result = (number(of: next), effects.map(translate))
        results[step] = result
        return result
    }

    func founding(of formation: Int) -> UInt8 { number(of: formations[formation].founding) }

    /// Whether a record admits a replica in this incarnation. A non-voter may have any incarnation.
    func names(_ record: UInt8, _ replica: Int, _ incarnation: UInt8) -> Bool {
        guard let record = self.record(record) else { return false }
        return record.contains(BootstrapPool.identity(replica, incarnation))
            || !record.voters.contains(BootstrapPool.numbers[replica])
    }

    private func translate(_ effect: BootstrapEffect) -> Effect {
        switch effect {
        case .send(let facts, let peer):
            .tell(
                record: facts.configuredVoters.isEmpty ? BootstrapPool.alone : number(of: facts.founding),
                to: Int(peer.rawValue) - 1)
        case .found(let record), .adopt(let record): .take(record: number(of: record))
        case .mustBeReadmitted(let record): .takeUnnamed(record: number(of: record))
        case .refuse(let refusal): .refuse("\(refusal)")
        }
    }

    private func number(of formation: ClusterBootstrap) -> Int {
        if let number = numberOfBootstrap[formation] { return number }
        formations.append(formation)
        numberOfBootstrap[formation] = formations.count - 1
        return formations.count - 1
    }

    private func number(of record: BootstrapRecord?) -> UInt8 {
        guard let record else { return BootstrapPool.none }
        if let index = records.firstIndex(of: record) { return UInt8(index + 1) }
        records.append(record)
        return UInt8(records.count)
    }

    private func record(_ number: UInt8) -> BootstrapRecord? {
        number == BootstrapPool.none || number == BootstrapPool.alone ? nil : records[Int(number) - 1]
    }
}
