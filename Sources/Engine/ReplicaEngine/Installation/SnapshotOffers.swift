internal import CoreTypes
internal import PeerWire
internal import PosixIO
internal import SnapshotFile
internal import Synchronization
internal import ZooKeeperWire

/// The snapshots of this replica that peers may take. Lives on the thread for transfers.
///
/// A file is read through before its first piece is sent, so that damage is not passed on: once, whoever asks how often,
/// and in portions, so that nobody waits long behind that.
///
/// It may be damaged later. Then whoever takes it fails and begins anew, for ever if it were offered as before: so it is read
/// through again when somebody begins who was sent all of it, or when a piece could not be read.
final class SnapshotOffers: Sendable {
    /// What a peer asked for.
    struct Question: Equatable, Sendable {
        var receiver: ReplicaID
        var after: Slot
        var name: SnapshotName
        var offset: UInt64
    }

    enum Answer: Sendable {
        case piece(SnapshotName, [UInt8])
        /// The next portion of the file was read through, and there is more: the question is to be asked again.
        case verifying(portionByteCount: Int, readByteCount: UInt64, byteCount: UInt64)
        /// No snapshot serves: there is none, only older ones, or a damaged one, or no longer the one that was begun with.
        case none
    }

    /// A file that was right to its last byte.
    private struct Offer {
        var name: SnapshotName
        /// Stays readable when the file's name is gone.
        var file: any File
        /// Who was sent its last piece.
        var receivers: Set<ReplicaID> = []
        /// Nobody begins with it any more; who has begun may go on.
        var isDoubted = false
    }

    private struct State {
        /// The newest last.
        var offers: [Offer] = []
        var underWay: (reader: SnapshotReader, file: any File)?
    }

    private let snapshots: SnapshotDirectory
    private let fileSystem: any FileSystem
    private let pieceByteCount: Int
    private let state = Mutex(State())

    /// Older ones are let go: whoever still reads one begins anew.
    private static let offerCountMax = 3
    /// Pieces that a portion of the verification is as long as.
    private static let piecesPerPortion = 4

    init(_ snapshots: SnapshotDirectory, _ fileSystem: any FileSystem, pieceByteCount: Int) {
        self.pieceByteCount = pieceByteCount
        self.snapshots = snapshots
        self.fileSystem = fileSystem
    }

    /// Reads the piece that was asked for, or what must be read before that.
    func answer(_ question: Question) -> Answer {
        state.withLock { state in
            do {
                if question.name != .none {
                    guard let place = state.offers.lastIndex(where: { $0.name == question.name }) else { return .none }
                    return piece(of: &state.offers[place], for: question)
                }
                guard let newest = try snapshots.slots().first, newest > question.after else { return .none }
                if let place = state.offers.indices.last, state.offers[place].name.slot == newest {
                    if state.offers[place].receivers.contains(question.receiver) {
                        state.offers[place].isDoubted = true
                    }
                    if !state.offers[place].isDoubted { return piece(of: &state.offers[place], for: question) }
                }
                // One that was begun is read to its end, though there may be a newer one by now.
                if state.underWay.map({ $0.reader.header.slot <= question.after }) ?? true {
                    state.underWay = try open(newest)
                }
                return try verify(&state, for: question)
            } catch {
                state.underWay = nil
                return .none
            }
        }
    }

    /// Nobody has asked for long: files whose names are gone need no more room on the disk.
    func forget() {
        state.withLock { $0 = State() }
    }

    private func open(_ slot: Slot) throws -> (SnapshotReader, any File) {
        let path = snapshots.path(of: slot)
        let file = try fileSystem.open(path, [])
        let reader = try SnapshotReader(path, fileSystem: fileSystem)
        guard reader.header.slot == slot else { throw SnapshotError(.damaged, path, field: "slot") }
        return (reader, file)
    }

    private func verify(_ state: inout State, for question: Question) throws -> Answer {
        guard let (reader, file) = state.underWay else { return .none }
        let before = reader.readByteCount
        if try reader.verifyNext(byteCount: pieceByteCount * Self.piecesPerPortion) {
            return .verifying(
                portionByteCount: Int(reader.readByteCount - before), readByteCount: reader.readByteCount,
                byteCount: reader.fileByteCount)
        }
        let name = SnapshotName(
            slot: reader.header.slot, byteCount: reader.fileByteCount, checksum: reader.checksum)
        state.underWay = nil
        state.offers.removeAll { $0.name == name }
        state.offers.append(Offer(name: name, file: file))
        if state.offers.count > Self.offerCountMax { state.offers.removeFirst() }
        return piece(of: &state.offers[state.offers.count - 1], for: question)
    }

    private func piece(of offer: inout Offer, for question: Question) -> Answer {
        guard question.offset < offer.name.byteCount else { return .none }
        let leftByteCount = offer.name.byteCount - question.offset
        let count = Int(min(leftByteCount, UInt64(pieceByteCount)))
        let buffer = AlignedBuffer(byteCount: count)
        var target = buffer.mutableBytes(0..<count)
        guard (try? offer.file.read(into: &target, at: question.offset)) == count else {
            offer.isDoubted = true
            return .none
        }
        if UInt64(count) == leftByteCount { offer.receivers.insert(question.receiver) }
        return .piece(offer.name, [UInt8](copying: buffer.bytes(0..<count)))
    }
}
