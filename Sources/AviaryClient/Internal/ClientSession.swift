internal import AviaryCommon
internal import NIOCore
internal import Synchronization
internal import ZooKeeperWire

/// Passes the calls of any thread to a `SessionMachine` on its event loop, and applies their deadlines and cancellation.
final class ClientSession: Sendable {
    let machine: SessionMachine
    private let runtime: any ClientRuntime
    private let callCount = Atomic<UInt64>(0)
    private let submissions = CallQueue()

    private static let waitMax = Duration.seconds(365 * 86_400)

    init(_ machine: SessionMachine) {
        self.machine = machine
        runtime = machine.runtime
    }

    /// Connects, and keeps reconnecting until the session is closed.
    func start() { runtime.execute { self.machine.connect() } }

    /// Sends a request and waits for its outcome, subject to the task's deadline and cancellation.
    func call(_ operation: OpCode, isRead: Bool, _ body: [UInt8]) async -> CallOutcome {
        await limited(isRead: isRead) { number, completion in
            post(ClientCall(number: number, operation: operation, body: body, isRead: isRead, completion: completion))
        }
    }

    /// Queues a request without waiting for its outcome.
    func post(_ call: ClientCall, releasingHeld: Bool = false) {
        if submissions.append(call, releasingHeld: releasingHeld) { runtime.execute { self.takeSubmissions() } }
    }

    /// Like `post`, but later requests may overtake this one for a short time. See `CallQueue`.
    func hold(_ call: ClientCall, milliseconds: Int64) {
        guard submissions.hold(call) else { return }
        runtime.schedule(in: .milliseconds(milliseconds)) { [number = call.number] in
            self.takeSubmissions { $0.number == number }
        }
    }

    /// Returns the watch's number for `unwatch`, and the outcome of its `exists` request.
    func watch(_ path: String, _ scope: WatchScope, _ feed: WatchStream) async -> (number: UInt64, CallOutcome) {
        let watch = callCount.wrappingAdd(1, ordering: .relaxed).newValue
        let outcome = await limited(isRead: true) { number, completion in
            runtime.execute { [self] in
                takeSubmissions()
                machine.watch(path, scope, number: watch, feed: feed, call: number, completion: completion)
            }
        }
        return (watch, outcome)
    }

    func unwatch(_ number: UInt64) { runtime.execute { self.machine.unwatch(number) } }

    /// Closes the session, and notifies a server if one is reachable.
    ///
    /// - Returns: `unknown` if no server responded. The session then expires after its timeout.
    func close() async -> CallOutcome {
        await withUnsafeContinuation { done in beginClosing { done.resume(returning: $0) } }
    }

    func beginClosing(_ done: @escaping @Sendable (CallOutcome) -> Void) {
        runtime.execute { [self] in
            takeSubmissions { _ in true }
            machine.close(done)
        }
    }

    /// Waits for an outcome until the task's deadline, or until a grace period after its cancellation.
    func limited(
        isRead: Bool, _ begin: (UInt64, @escaping @Sendable (CallOutcome) -> Void) -> Void
    ) async -> CallOutcome {
        let number = callCount.wrappingAdd(1, ordering: .relaxed).newValue
        let deadline = CallLimit.deadline
        return await withTaskCancellationHandler {
            await withUnsafeContinuation { continuation in
                begin(number) { continuation.resume(returning: $0) }
                // Start the deadline's timer from the event loop, so that the request has been submitted before the
                // timer can fire and look for it.
                if let deadline { runtime.execute { self.giveUp(number, after: deadline - .now) } }
            }
        } onCancel: {
            giveUp(number, after: isRead ? CallLimit.grace : CallLimit.writeGrace)
        }
    }

    private func giveUp(_ number: UInt64, after wait: Duration) {
        let nanoseconds = Int64(min(max(wait, .zero), Self.waitMax) / .nanoseconds(1))
        runtime.schedule(in: .nanoseconds(nanoseconds)) { [self] in
            takeSubmissions { $0.number == number }
            machine.giveUp(number)
        }
    }

    private func takeSubmissions(releasingIf isDue: (ClientCall) -> Bool = { _ in false }) {
        machine.submit(submissions.take(releasingIf: isDue))
    }

}
