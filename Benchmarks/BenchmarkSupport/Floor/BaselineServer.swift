internal import CBenchmark
import Glibc

/// A minimal server that provides the performance baseline of this machine. It parses ZooKeeper's framing, syncs writes
/// in groups on a second thread, and returns constant replies. It has no tree, sessions, consensus or validation.
///
/// Any cost above this baseline is a real server's own overhead. Reads are answered immediately, or after the earlier
/// writes of the same connection. The server runs until its process exits.
package struct BaselineServer: ~Copyable {
    private static let listenerToken = UInt32.max
    private static let logToken = UInt32.max - 1
    private static let nextToken = UInt32.max - 2
    private static let previousToken = UInt32.max - 3
    private static let inboundCapacity = 1 << 18

    private let listener: Listener
    private let poll: Int32
    private let log: BaselineLog
    /// Nil for a standalone server. In a cluster, a group is one of the ring's batches.
    private let ring: BaselineRing?
    private let inbound: UnsafeMutableRawPointer
    private let value: [UInt8]
    private var sized = SizedZnodes()
    private var connections: [UnsafeMutablePointer<BaselineConnection>] = []
    /// Connections with replies that wait for a group.
    private var waiting: [UnsafeMutablePointer<BaselineConnection>] = []
    /// The number of the group being filled. The previous group is being written or is durable.
    private var group: UInt64 = 1
    /// The listening port on 127.0.0.1.
    package var port: UInt16 { listener.port }

    /// - Parameter directory: the directory for the log file of `logByteCount` bytes. It should be on a real disk.
    package init(
        directory: String, port: UInt16 = 0, valueByteCount: Int = 100, logByteCount: Int = BaselineLog.fileByteCount,
        ring: BaselineRing? = nil
    ) throws {
        let log = try BaselineLog(path: directory + "/floor-log", fileByteCount: logByteCount)
        listener = try Listener(port: port)
        self.log = log
        self.ring = ring
        poll = benchmark_poll_create()
        inbound = .allocate(byteCount: Self.inboundCapacity, alignment: 64)
        value = LoadPlan.value(byteCount: valueByteCount)
        _ = benchmark_raise_file_limit()
        Socket.setNonblocking(listener.descriptor)
        benchmark_poll_add(poll, listener.descriptor, Self.listenerToken)
        benchmark_poll_add(poll, log.done, Self.logToken)
        if let ring {
            benchmark_poll_add(poll, ring.next.descriptor, Self.nextToken)
            benchmark_poll_add(poll, ring.previous.descriptor, Self.previousToken)
        }
    }

    /// Serves until `stop` is raised (noticed within a tenth of a second) or the log fails.
    package mutating func run(stop: StopFlag? = nil) throws {
        let log = self.log
        let thread = try WorkerThread { log.run() }
        defer {
            log.stop()
            thread.join()
            for connection in connections { drop(connection) }
            close(poll)
        }
        let events = UnsafeMutablePointer<benchmark_poll_event>.allocate(capacity: 256)
        defer { events.deallocate() }
        while stop?.isRaised != true {
            let count = benchmark_poll_wait(
                poll, events, 256, ring?.hasUnsentBytes == true ? 0 : stop == nil ? -1 : 100)
            for index in 0..<max(0, Int(count)) {
                let token = events[index].token
                if token == Self.listenerToken {
                    acceptAll()
                } else if token == Self.logToken {
                    try complete()
                } else if let ring, token >= Self.previousToken {
                    try ring.receive(from: token == Self.nextToken ? ring.next : ring.previous, log)
                } else if connections[Int(token)].pointee.isClosing == false {
                    try receive(connections[Int(token)])
                }
            }
            guard let ring else {
                submitGroup()
                continue
            }
            if ring.takeCommit(log) { release() }
            if try ring.submit(log) { group += 1 }
        }
    }

    private mutating func acceptAll() {
        while true {
            let descriptor = accept(listener.descriptor, nil, nil)
            guard descriptor >= 0 else { return }
            Socket.disableDelay(descriptor)
            let connection = UnsafeMutablePointer<BaselineConnection>.allocate(capacity: 1)
            connection.initialize(to: BaselineConnection(descriptor: descriptor))
            benchmark_poll_add(poll, descriptor, UInt32(connections.count))
            connections.append(connection)
        }
    }

    private mutating func complete() throws {
        var count: UInt64 = 0
        read(log.done, &count, 8)
        if try log.takeCompletion(), ring == nil { release() }
    }

    /// Sends the replies that waited for the group that has just committed.
    private mutating func release() {
        let durable = group - 1
        var kept = 0
        for index in waiting.indices {
            let connection = waiting[index]
            connection.pointee.release(upTo: durable)
            if !connection.pointee.flush() { drop(connection) }
            if connection.pointee.olderGroup != 0 {
                waiting[kept] = connection
                kept += 1
            }
        }
        waiting.removeLast(waiting.count - kept)
    }

    private mutating func submitGroup() {
        guard !log.isWriting, log.filledByteCount > 0 else { return }
        log.submit()
        group += 1
    }

    private mutating func receive(_ connection: UnsafeMutablePointer<BaselineConnection>) throws {
        let kept = connection.pointee.partial.copy(to: inbound)
        let got = recv(connection.pointee.descriptor, inbound + kept, Self.inboundCapacity - kept, Int32(MSG_DONTWAIT))
        guard got > 0 else {
            if got == 0 || (errno != EAGAIN && errno != EINTR) { drop(connection) }
            return
        }
        connection.pointee.partial.removeFirst(kept)
        let total = kept + got
        var offset = 0
        while total - offset >= 4 {
            let length = Int(ReplyLayout.int32(inbound + offset, 0))
            guard length >= 8, length < Self.inboundCapacity else { return drop(connection) }
            guard total - offset >= 4 + length else { break }
            try answer(inbound + offset, 4 + length, connection)
            offset += 4 + length
        }
        if offset < total { connection.pointee.partial.append(inbound + offset, total - offset) }
        if !connection.pointee.flush() { drop(connection) }
    }

    private func drop(_ connection: UnsafeMutablePointer<BaselineConnection>) {
        guard !connection.pointee.isClosing else { return }
        connection.pointee.isClosing = true
        close(connection.pointee.descriptor)
    }

    /// Adds a write to the current group, and holds the connection's replies until the group is durable.
    private mutating func log(
        _ frame: UnsafeRawPointer, _ byteCount: Int, _ connection: UnsafeMutablePointer<BaselineConnection>
    ) throws {
        let write = UnsafeRawBufferPointer(start: frame, count: byteCount)
        ring?.add(write)
        while ring == nil, !log.append(write) {
            if log.isWriting {
                // The group is full and the previous one is not yet durable, so wait for the disk.
                _ = waitForInput(log.done, milliseconds: -1)
                try complete()
            }
            submitGroup()
        }
        if connection.pointee.olderGroup == 0 { waiting.append(connection) }
        connection.pointee.hold(until: group)
    }

    /// Appends the constant reply to one request.
    private mutating func answer(
        _ frame: UnsafeMutableRawPointer, _ byteCount: Int, _ connection: UnsafeMutablePointer<BaselineConnection>
    ) throws {
        guard connection.pointee.hasSession else {
            connection.pointee.hasSession = true
            let body = connection.pointee.appendReply(41)
            memset(body, 0, 41)
            body.storeBytes(of: Int32(37).bigEndian, as: Int32.self)
            let requestedTimeout = byteCount >= 20 ? ReplyLayout.int32(frame, 16) : 0
            (body + 8).storeBytes(of: requestedTimeout.bigEndian, as: Int32.self)
            (body + 12).storeBytes(of: Int64(1).bigEndian, as: Int64.self)
            (body + 20).storeBytes(of: Int32(16).bigEndian, as: Int32.self)
            return
        }
        let operation = Operation(rawValue: ReplyLayout.int32(frame, 8))
        let request = UnsafeRawBufferPointer(start: frame, count: byteCount)
        if SizedZnodes.matches(request), sized.answer(request, connection) { return }
        if operation?.isWrite == true { try log(frame, byteCount, connection) }
        let pathByteCount = operation == .create ? Int(ReplyLayout.int32(frame, 12)) : 0
        let bodyByteCount =
            switch operation {
            case .set, .exists: ReplyLayout.statByteCount
            case .get: 4 + value.count + ReplyLayout.statByteCount
            case .create: 4 + min(pathByteCount, byteCount - 16)
            case .delete, .list, .multi, nil: 0
            }
        let reply = connection.pointee.appendReply(ReplyLayout.bodyOffset + bodyByteCount)
        memset(reply, 0, ReplyLayout.bodyOffset + bodyByteCount)
        reply.storeBytes(of: Int32(16 + bodyByteCount).bigEndian, as: Int32.self)
        reply.storeBytes(of: ReplyLayout.int32(frame, 4).bigEndian, toByteOffset: 4, as: Int32.self)
        let body = reply + ReplyLayout.bodyOffset
        if operation == .get {
            body.storeBytes(of: Int32(value.count).bigEndian, as: Int32.self)
            (body + 4).copyMemory(from: value, byteCount: value.count)
        } else if operation == .create {
            body.copyMemory(from: frame + 12, byteCount: bodyByteCount)
        }
    }
}
