package import SnapshotFile
internal import Synchronization

/// The process's channel for the progress of long offline work. Reports are dropped unless a tool has set a handler.
package enum WorkProgress {
    /// - Parameter unit: the plural noun for the counted items; nil for bytes.
    package typealias Handler =
        @Sendable (_ activity: String, _ done: UInt64, _ total: UInt64?, _ unit: String?) -> Void

    private struct State { var handler: Handler? }

    private static let state = Mutex(State())

    package static func setHandler(_ new: @escaping Handler) { state.withLock { $0.handler = new } }

    /// Any thread.
    package static func report(_ activity: String, _ done: UInt64, of total: UInt64?, _ unit: String? = nil) {
        state.withLock { $0.handler?(activity, done, total, unit) }
    }

    /// Returns a callback that adds up the bytes of each step, reports the sum, and never cancels the work.
    package static func bytes(_ activity: String, of total: UInt64? = nil) -> @Sendable (Int) -> Bool {
        let done = Atomic<UInt64>(0)
        return { count in
            report(activity, done.add(UInt64(count), ordering: .relaxed).newValue, of: total)
            return true
        }
    }

    /// The callback for building a store from a snapshot.
    package static func loading(_ snapshot: SnapshotReader) -> @Sendable (Int) -> Bool {
        bytes("building the store", of: snapshot.footer.rowByteCount)
    }
}
