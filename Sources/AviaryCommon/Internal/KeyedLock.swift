internal import DequeModule
internal import Synchronization

/// A set of asynchronous FIFO locks for the tasks of this process, identified by name.
final class KeyedLock: Sendable {
    /// The locks that serialize `update` calls.
    static let forUpdates = KeyedLock()

    private let waiting = Mutex<[String: Deque<UnsafeContinuation<Void, Never>>]>([:])

    /// Ownership of one lock. `end` passes the lock to the next waiter.
    struct Guard: Sendable {
        fileprivate let owner: KeyedLock
        fileprivate let name: String

        func end() { owner.pass(name) }
    }

    func take(_ name: String) async throws(AviaryError) -> Guard {
        let turn = Guard(owner: self, name: name)
        if take(name, orQueue: nil) { return turn }
        let result = await LimitedCall.run { (late: Guard) in
            late.end()
        } _: { [self] in
            await withUnsafeContinuation { continuation in
                if take(name, orQueue: continuation) { continuation.resume() }
            }
            return turn
        }
        guard let result else { throw CallLimit.error(name.short) }
        return result
    }

    private func take(_ name: String, orQueue continuation: UnsafeContinuation<Void, Never>?) -> Bool {
        waiting.withLock { waiting in
            if let continuation { waiting[name]?.append(continuation) }
            guard waiting[name] == nil else { return false }
            waiting[name] = []
            return true
        }
    }

    private func pass(_ name: String) {
        let next: UnsafeContinuation<Void, Never>? = waiting.withLock { waiting in
            if let next = waiting[name]?.popFirst() { return next }
            waiting[name] = nil
            return nil
        }
        next?.resume()
    }
}
