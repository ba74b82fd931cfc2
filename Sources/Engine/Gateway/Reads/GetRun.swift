internal import CoreTypes
internal import ReplicaEngine
internal import ZnodeTree
internal import ZooKeeperWire

/// The fast path for `getData`, the most frequent request. Consecutive requests share one tree lock and one statistics
/// update.
struct GetRun {
    let zxid: Int64
    let frameByteCountMax: Int
    /// The offset of the next frame.
    var offset = 0
    var count: UInt64 = 0
    /// The xid of the last answered request.
    var xid: Int32 = 0
    /// The total size of the replies, without their headers.
    var answerByteCount = 0

    /// Answers the leading frames while they are `getData` requests that need not wait and set no watch.
    ///
    /// - Returns: the number of bytes consumed.
    @inline(__always)
    static func answer(_ bytes: RawSpan, on connection: Connection) -> Int {
        let codeOffset = FrameLength.byteCount + 4
        guard bytes.byteCount > codeOffset + 4,
            bytes.integer(bigEndianAt: codeOffset, Int32.self) == OpCode.getData.rawValue, !connection.isLoginRequired,
            !connection.intake.isClosed, inPlace(&connection.machine, { $0.executesReadsAtOnce })
        else { return 0 }
        let (gateway, engine, output) = (connection.gateway, connection.engine, connection.output)
        var run = GetRun(zxid: engine.appliedWireZxid, frameByteCountMax: gateway.settings.frameByteCountMax)
        let (identities, usage) = (connection.reads.identities, gateway.usage)
        let share = gateway.load.share.cost(for: connection.attachment, at: gateway.now) * FairShare.bytesPerUnit
        let outputEnd = min(output.count + share, gateway.settings.outputByteCountPause)
        // In a large store, `Lookahead` has already prefetched for these requests.
        let needsPrefetch = !engine.reads.looksAhead
        connection.reads.tree.withLock { tree in
            while output.count < outputEnd,
                run.answerNext(of: bytes, from: &tree, identities: identities.bytes, into: output, usage, connection)
            {
                // Starting after the first reply spares single requests, and those that this path does not answer.
                if needsPrefetch, Int(run.count) % EntryPrefetch.capacity == 1 { run.prefetch(bytes, tree) }
            }
        }
        guard run.count > 0 else { return 0 }
        connection.statistics.received += run.count
        gateway.statistics.received += run.count
        connection.replied(
            .getData, xid: run.xid, zxid: run.zxid, bodyByteCount: run.answerByteCount, receivedAt: gateway.now,
            count: run.count)
        return run.offset
    }

    /// Brings the znodes of the next consecutive `getData` frames into the CPU cache.
    private func prefetch(_ bytes: RawSpan, _ tree: borrowing ZnodeTree) {
        guard offset < bytes.byteCount, var entries = EntryPrefetch(tree) else { return }
        var frames = JuteReader(bytes.extracting(droppingFirst: offset))
        for _ in 0..<EntryPrefetch.capacity {
            // A frame has the encoding of a string: a length, and that many bytes.
            guard let frame = try? frames.string() else { break }
            var reader = JuteReader(frame)
            guard (try? RequestHeader(from: &reader))?.operation == .getData, let path = try? reader.string() else {
                break
            }
            entries.add(path: path, tree)
        }
        entries.finish(tree)
    }

    /// Answers the next frame if it is a plain `getData` request.
    ///
    /// - Returns: false if the frame must be handled by the general request path instead. The output is then unchanged.
    @inline(__always)
    private mutating func answerNext(
        of bytes: RawSpan, from tree: inout ZnodeTree, identities: RawSpan, into output: ByteBuilder,
        _ usage: UsageMeter, _ connection: Connection
    ) -> Bool {
        let start = offset + FrameLength.byteCount
        guard start <= bytes.byteCount,
            case .body(let byteCount) = FrameLength(
                bytes.integer(bigEndianAt: offset, Int32.self), byteCountMax: frameByteCountMax),
            byteCount <= bytes.byteCount - start
        else { return false }
        var reader = JuteReader(bytes.extracting(start..<start + byteCount))
        guard let header = try? RequestHeader(from: &reader), header.operation == .getData,
            let request = try? PathRequest(from: &reader, hasWatch: true), !request.wantsWatch,
            !LocalReads.hasSyntheticReply(request.path)
        else { return false }
        let replyOffset = output.count
        output.append(replyTo: header.xid, zxid: zxid, error: .ok, bodyByteCount: 0)
        do throws(TreeFailure) {
            try tree.getData(request.path, identities: identities, into: output)
        } catch {
            output.truncate(to: replyOffset)
            guard case .refused(let code) = error else { return false }
            output.append(replyTo: header.xid, zxid: zxid, error: code, bodyByteCount: 0)
        }
        xid = header.xid
        let replyByteCount = output.endReply(at: replyOffset)
        answerByteCount += replyByteCount
        let totalByteCount = byteCount - RequestHeader.byteCount + replyByteCount
        let weight = usage.weight(byteCount: totalByteCount, waited: 0)
        if weight > 0 {
            usage.record(
                .getData, path: request.path, byteCount: totalByteCount, receivedAt: connection.gateway.now,
                weight: weight, of: connection)
        }
        offset = start + byteCount
        count += 1
        return true
    }
}
