internal import CoreTypes
internal import PeerWire
internal import PosixIO
internal import SnapshotFile
internal import Synchronization
internal import ZooKeeperWire

/// The snapshots that this replica offers to peers. Used on the transfer thread.
///
/// A file is verified before its first piece is sent, so that corruption does not spread. It is verified once for all
/// peers, in portions, so that other jobs on the thread do not wait long.
///
/// A file can also become corrupt later, and a receiver would then fail and restart forever. So the file is verified
/// again when a peer that has received all of it starts over, or when a piece cannot be read.
final class SnapshotOffers: Sendable {
    /// A peer's request for a piece of a snapshot.
    struct PieceRequest: Equatable, Sendable {
        var receiver: ReplicaID
        var after: Slot
        var name: SnapshotName
        var offset: UInt64
    }

    enum Answer: Sendable {
        case piece(SnapshotName, [UInt8])
        /// One more portion of the file was verified, but not the last. The request must be processed again.
        case verifying(portionByteCount: Int, readByteCount: UInt64, byteCount: UInt64)
        /// No snapshot is suitable: there is none, it is too old or corrupt, or the partly sent one is no longer
        /// offered.
        case none
    }

    /// A fully verified snapshot file.
    private struct Offer {
        var name: SnapshotName
        /// Remains readable after the file is deleted.
        var file: any File
        /// The peers that were sent the last piece.
        var receivers: Set<ReplicaID> = []
        /// True if the file may have become corrupt since it was verified. No new transfer then uses it, but transfers
        /// in progress may continue.
        var isDoubted = false
    }

    private struct State {
        /// The newest last.
        var offers: [Offer] = []
        var inProgress: (reader: SnapshotReader, file: any File)?
    }

    private let snapshots: SnapshotDirectory
    private let pieceByteCount: Int
    private let state = Mutex(State())

    /// The maximum number of verified snapshot files kept open for peers. Beyond it the oldest is closed, and a peer
    /// that is still receiving that file must restart its transfer.
    private static let offerCountMax = 3
    /// How much of a snapshot file one verification step reads, as a multiple of the size of a piece sent to a peer.
    private static let piecesPerPortion = 4

    init(_ snapshots: SnapshotDirectory, pieceByteCount: Int) {
        self.pieceByteCount = pieceByteCount
        self.snapshots = snapshots
    }

    /// Reads the requested piece, or verifies the next portion of the file if it is not verified yet.
    func answer(_ request: PieceRequest) -> Answer {
        state.withLock { state in
            do {
                if request.name != .none {
                    guard let place = state.offers.lastIndex(where: { $0.name == request.name }) else { return .none }
                    return piece(of: &state.offers[place], for: request)
                }
                guard let newest = try snapshots.slots().first, newest > request.after else { return .none }
                if let place = state.offers.indices.last, state.offers[place].name.slot == newest {
                    if state.offers[place].receivers.contains(request.receiver) {
                        state.offers[place].isDoubted = true
                    }
                    if !state.offers[place].isDoubted { return piece(of: &state.offers[place], for: request) }
                }
                // Finish a verification that has started, even if a newer snapshot exists by now.
                if state.inProgress.map({ $0.reader.header.slot <= request.after }) ?? true {
                    state.inProgress = try open(newest)
                }
                return try verify(&state, for: request)
            } catch {
                state.inProgress = nil
                return .none
            }
        }
    }

    /// Closes all offered files, so that deleted ones free their disk space. Called when no peer has sent a request for
    /// a long time.
    func forget() {
        state.withLock { $0 = State() }
    }

    private func open(_ slot: Slot) throws -> (SnapshotReader, any File) {
        let path = snapshots.path(of: slot)
        let file = try snapshots.fileSystem.open(path, [])
        let reader = try SnapshotReader(path, fileSystem: snapshots.fileSystem)
        guard reader.header.slot == slot else { throw SnapshotError(.damaged, path, field: "slot") }
        return (reader, file)
    }

    private func verify(_ state: inout State, for request: PieceRequest) throws -> Answer {
        guard let (reader, file) = state.inProgress else { return .none }
        let before = reader.readByteCount
        if try reader.verifyNext(byteCount: pieceByteCount * Self.piecesPerPortion) {
            return .verifying(
                portionByteCount: Int(reader.readByteCount - before), readByteCount: reader.readByteCount,
                byteCount: reader.fileByteCount)
        }
        let name = SnapshotName(
            slot: reader.header.slot, byteCount: reader.fileByteCount, checksum: reader.checksum)
        state.inProgress = nil
        state.offers.removeAll { $0.name == name }
        state.offers.append(Offer(name: name, file: file))
        if state.offers.count > Self.offerCountMax { state.offers.removeFirst() }
        return piece(of: &state.offers[state.offers.count - 1], for: request)
    }

    private func piece(of offer: inout Offer, for request: PieceRequest) -> Answer {
        guard request.offset < offer.name.byteCount else { return .none }
        let leftByteCount = offer.name.byteCount - request.offset
        let count = Int(min(leftByteCount, UInt64(pieceByteCount)))
        let buffer = AlignedBuffer(byteCount: count)
        guard (try? offer.file.read(0..<count, of: buffer, at: request.offset)) == count else {
            offer.isDoubted = true
            return .none
        }
        if UInt64(count) == leftByteCount { offer.receivers.insert(request.receiver) }
        return .piece(offer.name, [UInt8](copying: buffer.bytes(0..<count)))
    }
}
