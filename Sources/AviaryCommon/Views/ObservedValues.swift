/// The successive results of a read. See `TransactionalStore.observe`.
///
/// The read runs when the consumer asks for the next value and a znode that it used has changed. A slow consumer
/// therefore skips intermediate values. Equal consecutive results are reported once. The sequence continues after a
/// lost connection or a snapshot installation, and ends when the store is closed or the task is cancelled.
public struct ObservedValues<Value: Equatable & Sendable>: AsyncSequence, Sendable {
    let store: any TransactionalStore
    let body: @Sendable (ReadView) async throws -> Value

    /// An iterator with one recursive watch, on the common ancestor of the znodes that were read.
    public struct Iterator: AsyncIteratorProtocol {
        private let values: ObservedValues
        private var root: String?
        private var events: ZnodeEvents.Iterator?
        private var last: (value: Value, zxid: Int64, region: ReadRegion)?
        private var hasEnded = false

        init(_ values: ObservedValues) { self.values = values }

        /// Waits for a result that differs from the previous one.
        ///
        /// - Throws: the error that the read throws, which ends the sequence.
        public mutating func next() async throws -> Value? {
            do {
                while !hasEnded, try await waitForChange() {
                    let previous = last?.value
                    let value = try await read()
                    if previous != .some(value) { return .some(value) }
                }
            } catch {
                (hasEnded, events) = (true, nil)
                let code = (error as? AviaryError)?.code
                guard last != nil, code == .closed || code == .cancelled else { throw error }
            }
            (hasEnded, events) = (true, nil)
            return nil
        }

        /// Returns false if no change will ever be reported.
        private mutating func waitForChange() async throws -> Bool {
            guard let last else { return true }
            do {
                while let event = try await events?.next() {
                    let wasSeen = event.zxid > 0 && event.zxid <= last.zxid
                    if !wasSeen, last.region.isAffected(by: event) { return true }
                }
                return false
            } catch AviaryError.Code.overflow, AviaryError.Code.notReady, AviaryError.Code.sessionExpired {
                events = nil
                return true
            }
        }

        /// Waits for an embedded replica that is too far behind.
        private func openView() async throws(AviaryError) -> ReadView {
            let store = values.store
            do throws(AviaryError) {
                return try await store.openView()
            } catch {
                guard error.code == .notReady else { throw error }
                return try await store.reading(.linearizable) { () throws(AviaryError) in try await store.openView() }
            }
        }

        /// Repeats the read until the watch that was set before it covers everything that it used.
        private mutating func read() async throws -> Value {
            var expiries = ViewExpiries()
            while true {
                if let root, events == nil { events = try await values.store.watch(root, .subtree).makeAsyncIterator() }
                let region = ReadRegion()
                var view = try await openView()
                defer { view.close() }
                (view.region, view.attempt) = (region, nil)
                do {
                    let value = try await values.body(view)
                    let needed = region.root(including: root)
                    if needed == root {
                        last = (value, view.zxid, region)
                        return value
                    }
                    (root, events) = (needed, nil)
                } catch {
                    try expiries.tolerate(error)
                }
            }
        }
    }

    /// Creates an independent iterator, whose first value is the current result.
    public func makeAsyncIterator() -> Iterator { Iterator(self) }
}

/// Decides whether to repeat a closure whose view expired. A lost connection or a snapshot installation does not recur,
/// but a closure that is too slow would be repeated forever.
struct ViewExpiries {
    private var leftCount = 2

    /// Returns if the caller should retry, and otherwise throws the error.
    mutating func tolerate(_ error: any Error) throws {
        guard AviaryError.Code.viewExpired ~= error, leftCount > 0 else { throw error }
        leftCount -= 1
    }
}
