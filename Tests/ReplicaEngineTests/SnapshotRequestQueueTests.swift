import Consensus
import CoreTypes
import Testing

@testable import PeerWire
@testable import ReplicaEngine

@Suite("A snapshot that takes long to read")
struct SnapshotGivingTests {
    /// Limits the donor's read rate, so that verifying a snapshot takes half a minute.
    private static func slowly(_ options: inout EngineOptions) {
        InstallationTests.shortLogs(&options)
        options.cluster?.snapshotBytesPerSecond = 8_000
    }

    /// Counts the messages between a donor and the receiver of its snapshot.
    private final class Traffic {
        var questions = 0
        var askedReplicas: Set<ReplicaID> = []
        var pieces = 0
        var words = 0
        var losesWords = false

        func note(_ sender: ReplicaID, _ receiver: ReplicaID, _ body: [UInt8]) -> Bool {
            switch try? PeerWire.decode(body.span.bytes) {
            case (.fetchSnapshot, _)?:
                questions += 1
                askedReplicas.insert(receiver)
            case (.snapshotPiece(let name, let offset), let payloadOffset)?:
                if payloadOffset < body.count {
                    pieces += 1
                } else if name != .none {
                    words += 1
                    // Released versions adopt the snapshot name from a piece at offset 0, and ignore other unexpected
                    // pieces.
                    #expect(offset > 0)
                    return losesWords
                }
            default: break
            }
            return false
        }
    }

    @Test("is verified once, and the receiver waits as long as the donor reports progress")
    func waits() throws {
        let (cluster, away) = try InstallationTests.leftBehind(adjust: Self.slowly)
        let traffic = Traffic()
        cluster.loses = traffic.note
        cluster.isolated = []
        var receiving: Set<TransferStatus.Step> = []
        var sending: Set<TransferStatus.Step> = []
        cluster.wait("the snapshot", milliseconds: 200_000) {
            receiving.insert(away.engine?.status.receiving.step ?? .none)
            for replica in cluster.replicas { sending.insert(replica.engine?.status.sending.step ?? .none) }
            return away.has("/n499") && away.engine?.isInstalling == false
        }
        #expect(traffic.words > 10)
        #expect(traffic.askedReplicas.count == 1, "it went on to another donor")
        #expect(receiving.isSuperset(of: [.asking, .waiting, .receiving]), "\(receiving)")
        #expect(sending.isSuperset(of: [.verifying, .sending]), "\(sending)")
        #expect(away.engine?.takeNotices().contains { $0.description.contains("step=waiting") } == true)
        // Verifying the file again for each request would make the receiver wait each time.
        let read = cluster.replicas.compactMap { $0.engine?.counters.verifiedSnapshotByteCount }.reduce(0, +)
        let size = try #require(away.engine?.counters.installedByteCount)
        #expect(read <= size)
        cluster.expectAgreement()
    }

    @Test("is replaced if it becomes corrupt after verification and no other donor responds", arguments: [false, true])
    func damagedLater(isUnreadable: Bool) throws {
        let (cluster, away) = try InstallationTests.leftBehind()
        var donor: TestReplica?
        cluster.loses = { sender, _, body in
            guard case (.snapshotPiece, let payloadOffset)? = try? PeerWire.decode(body.span.bytes) else {
                return false
            }
            if donor == nil, payloadOffset < body.count {
                donor = cluster.replicas.first { $0.identity.replica == sender }
                if isUnreadable { donor?.makeSnapshotsUnreadable() } else { #expect(donor?.damageSnapshots() == true) }
            }
            return donor.map { $0.identity.replica != sender } ?? false
        }
        defer { cluster.loses = { _, _, _ in false } }
        cluster.isolated = []
        cluster.wait("the snapshot", milliseconds: 60_000) { away.has("/n499") && away.engine?.isInstalling == false }
        #expect(donor != nil)
        cluster.expectAgreement()
    }

    @Test("is read for at most half of the time", arguments: [(0, 0), (30, 30), (5_000, 100)] as [(UInt64, UInt64)])
    func rests(busy: UInt64, rest: UInt64) throws {
        var queue = SnapshotRequestQueue(bytesPerSecond: 1 << 30)
        let request = SnapshotOffers.PieceRequest(
            receiver: ReplicaID(rawValue: 2), after: .none, name: .none, offset: 0)
        _ = queue.take(request)
        #expect(queue.next(now: Tick(rawValue: 1_000)) == request)
        queue.worked(on: request, byteCount: 1_024, isAnswered: false, now: Tick(rawValue: 1_000 + busy))
        let waited = (0...200).first { queue.next(now: Tick(rawValue: 1_000 + busy + $0)) != nil }
        #expect(waited == rest)
    }

    @Test("is requested from another donor if the first reports no progress")
    func silence() throws {
        let (cluster, _) = try InstallationTests.leftBehind(adjust: Self.slowly)
        let traffic = Traffic()
        traffic.losesWords = true
        cluster.loses = traffic.note
        cluster.isolated = []
        cluster.wait("a question to another donor", milliseconds: 20_000) { traffic.askedReplicas.count == 2 }
        #expect(traffic.pieces == 0)
    }

    @Test("is received no faster than the receiver's disk writes it")
    func slowReceiver() throws {
        let (cluster, away) = try InstallationTests.leftBehind(adjust: InstallationTests.shortLogs)
        let traffic = Traffic()
        cluster.loses = traffic.note
        cluster.isolated = []
        away.isMaintenanceHeld = true
        cluster.wait("the first piece", milliseconds: 20_000) { traffic.pieces > 0 }
        cluster.pass(milliseconds: 10_000)
        #expect(traffic.pieces == 16)
        #expect(away.engine?.maintenance.receiver.status.step == .receiving)
        #expect(traffic.askedReplicas.count == 1)
        away.isMaintenanceHeld = false
        cluster.wait("the snapshot", milliseconds: 20_000) {
            away.has("/n499") && away.engine?.isInstalling == false
        }
    }
}
