import CoreTypes
import Glibc

/// Fixed-size requests in ZooKeeper's protocol, at the lowest possible cost.
///
/// Requests are copied from templates and patched, and replies are validated in place in the receive buffer. Each
/// readable connection costs one `recv`, one `send` with one new request per reply, and two clock reads.
///
/// Latency is measured from just before a request's `send` to just after its reply's `recv`. Time that a reply waits
/// for a busy generator therefore counts against the server, which is why the generator's CPU use is reported.
final class TemplateTraffic: Traffic {
    /// A sync uses the xid of its get with this bit flipped.
    static let syncXidBit: UInt32 = 1 << 30

    let plan: LoadPlan
    let descriptors: [Int32]
    let connections: UnsafeMutablePointer<LoadConnection>
    /// The get and the set, in that order, for a uniform plan, and a single template otherwise.
    let templates: UnsafeMutableBufferPointer<RequestTemplate>
    let value: [UInt8]
    let inbound: UnsafeMutableRawPointer
    let inboundCapacity: Int
    /// The highest acknowledged version of each key, or nil if the caller does not track versions.
    let versions: UnsafeMutablePointer<Int32>?
    private let syncFrame = SessionFrames.sync
    private let outbound: UnsafeMutableRawPointer
    private var generator: SplitMix64

    /// - Parameter transports: connected sockets with an open session each, numbered from `firstNumber`.
    init(_ plan: LoadPlan, transports: [Transport], firstNumber: Int, versions: UnsafeMutablePointer<Int32>?) {
        self.plan = plan
        self.versions = versions
        descriptors = transports.map(\.descriptor)
        value = LoadPlan.value(byteCount: plan.valueByteCount)
        generator = plan.generator(firstNumber: firstNumber)
        connections = .allocate(capacity: transports.count)
        for (offset, transport) in transports.enumerated() {
            (connections + offset).initialize(
                to: LoadConnection(transport: transport, index: firstNumber + offset, plan: plan))
            Socket.setNonblocking(transport.descriptor)
        }
        templates = .allocate(capacity: plan.operations.count)
        for (index, operation) in plan.operations.enumerated() {
            templates.initializeElement(
                at: index, to: RequestTemplate(operation, keySpace: plan.keySpace, value: value))
        }
        inboundCapacity = max(1 << 18, 2 * (templates.map(\.replyByteCount).max() ?? 0))
        inbound = .allocate(byteCount: inboundCapacity, alignment: 64)
        let largestRequest = templates.map(\.byteCount).max() ?? 0
        outbound = .allocate(byteCount: (syncFrame.count + largestRequest) * plan.outstandingCount, alignment: 64)
    }

    deinit {
        for index in descriptors.indices { connections[index].deallocate() }
        for template in templates { template.deallocate() }
        connections.deallocate()
        templates.deallocate()
        inbound.deallocate()
        outbound.deallocate()
    }

    func addTotals(to result: inout LoadResult) {
        guard case .growing = plan.choice else { return }
        result.createdCounts = descriptors.indices.map { Int(connections[$0].oldestXid) - 1 }
    }

    func ping(at now: UInt64) -> [Int] {
        guard plan.pingsWhenStalled else { return [] }
        let frame = SessionFrames.ping
        let stalled = descriptors.indices.filter {
            connections[$0].inFlightCount > 0 && connections[$0].oldestXid == connections[$0].checkedXid
        }
        for index in descriptors.indices { connections[index].checkedXid = connections[index].oldestXid }
        for index in stalled { connections[index].unsent.append(frame, frame.count) }
        return stalled
    }

    /// Sends all requests with one system call.
    func send(_ wanted: Int, on index: Int, dueAt: (Int) -> UInt64?) throws -> (count: Int, isFlushed: Bool) {
        let connection = connections + index
        let firstXid = connection.pointee.nextXid
        let byteCount = compose(wanted, for: connection, &generator)
        guard byteCount > 0 else { return (0, connection.pointee.flush()) }
        let (count, now) = (Int(connection.pointee.nextXid &- firstXid), monotonicNanoseconds())
        for offset in 0..<count {
            let xid = firstXid &+ UInt32(truncatingIfNeeded: offset)
            connection.pointee.ring[Int(xid & connection.pointee.ringMask)].sentAt = dueAt(offset) ?? now
        }
        let sent = connection.pointee.unsent.count > 0 ? 0 : connection.pointee.transport.send(outbound, byteCount)
        if sent == byteCount { return (count, true) }
        // If a disconnection is tolerated, the next `receive` reports it.
        if sent < 0 && errno != EAGAIN && errno != EINTR { try disconnected(connection, code: errno) }
        let taken = max(0, sent)
        connection.pointee.unsent.append(outbound + taken, byteCount - taken)
        return (count, false)
    }

    /// Writes up to `wanted` requests to `outbound`, and returns their size.
    @inline(__always)
    private func compose(
        _ wanted: Int, for connection: UnsafeMutablePointer<LoadConnection>, _ generator: inout SplitMix64
    ) -> Int {
        var byteCount = 0
        for _ in 0..<wanted {
            let taken = compose(connection, at: outbound + byteCount, &generator)
            if taken == 0 { break }
            byteCount += taken
        }
        return byteCount
    }

    /// Writes the next request of a connection; returns its size, or 0 when there is none left.
    @inline(__always)
    private func compose(
        _ connection: UnsafeMutablePointer<LoadConnection>, at target: UnsafeMutableRawPointer,
        _ generator: inout SplitMix64
    ) -> Int {
        var template = 0
        var key: UInt32
        var directory: UInt32
        if plan.isUniform || plan.isRandom {
            let random = generator.next()
            if plan.isUniform && UInt32(truncatingIfNeeded: random) >= plan.readThreshold { template = 1 }
            key = plan.key(random)
            directory = key / UInt32(KeySpace.directoryKeyCount)
        } else {
            let next = connection.pointee.nextKey
            guard next < connection.pointee.keyEnd else { return 0 }
            key = UInt32(truncatingIfNeeded: next)
            connection.pointee.nextKey = next + plan.keyStride
            directory = plan.hasOwnDirectories ? connection.pointee.index : key / UInt32(KeySpace.directoryKeyCount)
        }
        let xid = connection.pointee.nextXid
        connection.pointee.nextXid = xid &+ 1
        connection.pointee.ring[Int(xid & connection.pointee.ringMask)] = RequestInFlight(
            sentAt: 0, key: key, directory: directory, template: template)
        let start = plan.syncsBeforeReads && isRead(template) ? composeSync(before: xid, at: target) : 0
        templates[template].write(xid: Int32(bitPattern: xid), directory: directory, key: key, to: target + start)
        if plan.content != .constant { templates[template].fill(plan.content, at: target + start, using: &generator) }
        if templates[template].partByteCount > 0 { aimFurtherParts(of: templates[template], at: target, &generator) }
        return start + templates[template].byteCount
    }

    /// Assigns a separate random key to each remaining set of a multi.
    private func aimFurtherParts(
        of template: RequestTemplate, at target: UnsafeMutableRawPointer, _ generator: inout SplitMix64
    ) {
        for part in 1..<RequestTemplate.multiPartCount {
            let key = plan.key(generator.next())
            template.aim(
                directory: key / UInt32(KeySpace.directoryKeyCount), key: key,
                at: target + part * template.partByteCount)
        }
    }

    /// Writes the sync that precedes a get, and returns its size. The pair occupies one ring entry and counts as one
    /// read, which completes with the reply to the get.
    private func composeSync(before xid: UInt32, at target: UnsafeMutableRawPointer) -> Int {
        target.copyMemory(from: syncFrame, byteCount: syncFrame.count)
        target.storeBytes(
            of: (xid ^ Self.syncXidBit).bigEndian, toByteOffset: RequestTemplate.xidOffset, as: UInt32.self)
        return syncFrame.count
    }

    /// Throws, unless the plan tolerates disconnections.
    @inline(never)
    func disconnected(_ connection: UnsafeMutablePointer<LoadConnection>, code: Int32) throws {
        guard !plan.toleratesDisconnection else { return }
        throw BenchmarkError.lost(
            "connection \(connection.pointee.index)", inFlightCount: Int(connection.pointee.inFlightCount), code: code)
    }
}
