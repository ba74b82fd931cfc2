internal import CoreTypes
internal import Synchronization
internal import ZooKeeperWire

/// Replaces the transaction lock for slow closures. One that lost the lock and then conflicted reserves its reads, and the
/// commits of the same store or client that would change them wait. A commit waits only for reservations older than its
/// own, so there is no deadlock.
final class ReadReservations: Sendable {
    private struct Reservation {
        let owner: ObjectIdentifier
        let timer: Task<Void, Never>
        /// Those of the last few attempts.
        var claims: [TicketClaim]
        var waiting: [LimitedCall<Bool>] = []
    }

    private let all = Mutex<[Reservation]>([])

    var isEmpty: Bool { all.withLock { $0.isEmpty } }

    /// Makes a reservation that ends after `lifetime`, or adds to the owner's present one.
    func reserve(_ claim: TicketClaim, for owner: ObjectIdentifier, lifetime: Duration) {
        all.withLock { all in
            if let index = all.firstIndex(where: { $0.owner == owner }) {
                all[index].claims = all[index].claims.suffix(3) + [claim]
                return
            }
            let timer = Task.detached { if (try? await Task.sleep(for: lifetime)) != nil { self.end(owner) } }
            all.append(Reservation(owner: owner, timer: timer, claims: [claim]))
        }
    }

    func end(_ owner: ObjectIdentifier) {
        all.withLock { all in
            guard let index = all.firstIndex(where: { $0.owner == owner }) else { return }
            all[index].timer.cancel()
            for call in all.remove(at: index).waiting { call.end(true) }
        }
    }

    /// Returns the call to wait for, or nil if the commit may proceed.
    func pause(for commit: ByteBuilder, of owner: ObjectIdentifier) -> LimitedCall<Bool>? {
        if isEmpty { return nil }
        let (call, bytes) = (LimitedCall<Bool>(), [UInt8](copying: commit.bytes))
        return all.withLock { all in
            let index = all.prefix { $0.owner != owner }.lastIndex { reservation in
                reservation.claims.contains { $0.conflicts(with: .multi, bytes.span.bytes) }
            }
            guard let index else { return nil }
            all[index].waiting.append(call)
            return call
        }
    }
}
