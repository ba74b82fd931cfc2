import CoreTypes
import Logging
import NIOCore
import ReplicaEngine
import ZnodeTree
import ZooKeeperWire

/// Statistics and rate-limited log messages that connections report to the server.
extension ZooKeeperServer {
    @inline(__always)
    func noteReply(_ connection: ClientConnection, isWrite: Bool, receivedAt: Int64, count: UInt64) {
        let nanoseconds = now - receivedAt
        statistics.sent += count
        statistics.latency.add(nanoseconds: nanoseconds, times: count)
        if isWrite {
            statistics.writeLatency.add(nanoseconds: nanoseconds, times: count)
            statistics.writeTimes.add(nanoseconds: UInt64(max(nanoseconds, 0)), times: count)
        } else {
            statistics.readLatency.add(nanoseconds: nanoseconds, times: count)
            statistics.readTimes.add(nanoseconds: UInt64(max(nanoseconds, 0)), times: count)
        }
        connection.statistics.latency.add(nanoseconds: nanoseconds, times: count)
        connection.statistics.lastLatencyNanoseconds = nanoseconds
        connection.statistics.lastReplyAt = now
    }

    func noteEvent() {
        statistics.sent += 1
        statistics.events += 1
    }

    /// The error code to return for a failed read. Logs and reports a store fault.
    func code(of failure: TreeFailure) -> ErrorCode {
        switch failure {
        case .refused(let error): return error
        case .fault(let fault):
            if let suppressed = faultNote.admit(at: now) {
                logger.error(
                    "read failed", metadata: ["reason": "\(fault)", "suppressed": "\(suppressed)"])
            }
            // Report the fault in a later task, because the caller is a connection in the middle of a read.
            eventLoop.assumeIsolated().execute { self.asOneTurn { self.engine.corruptionFound("\(fault)") } }
            return .systemError
        }
    }

    func noteForeign(_ connection: ClientConnection, protocolName: String) {
        guard let suppressed = foreignNote.admit(at: now) else { return }
        logger.warning(
            "\(protocolName) on the ZooKeeper client port",
            metadata: ["client": "\(connection.endpoint)", "suppressed": "\(suppressed)"])
    }

    func noteDiskFull() {
        guard let suppressed = diskFullNote.admit(at: now) else { return }
        let refusal = engine.writeRefusal
        logger.error(
            refusal.isOutOfSpace ? "writes are refused until disk space is freed" : "writes are refused",
            metadata: ["reason": "\(refusal.message)", "suppressed": "\(suppressed)"])
    }
}
