/// Sends a `sync` before each get, in the same `send` call. The pair occupies one ring entry and counts as one read,
/// which completes with the reply to the get.
extension LoadWorker {
    /// A sync uses the xid of its get with this bit flipped.
    static let syncXidBit: UInt32 = 1 << 30

    /// Writes the sync for a get, and returns its size.
    func composeSync(before xid: UInt32, at target: UnsafeMutableRawPointer) -> Int {
        target.copyMemory(from: syncFrame, byteCount: syncFrame.count)
        target.storeBytes(
            of: (xid ^ Self.syncXidBit).bigEndian, toByteOffset: RequestTemplate.xidOffset, as: UInt32.self)
        return syncFrame.count
    }

    /// If the next reply must belong to a sync, validates it and returns true. Otherwise returns false.
    func acceptSync(_ frame: UnsafeRawPointer, _ connection: UnsafeMutablePointer<LoadConnection>) throws -> Bool {
        let xid = connection.pointee.oldestXid
        let request = connection.pointee.ring[Int(xid & connection.pointee.ringMask)]
        guard isRead(request.template), connection.pointee.syncedXid != xid else { return false }
        let answered = ReplyLayout.int32(frame, ReplyLayout.xidOffset)
        let error = ReplyLayout.int32(frame, ReplyLayout.errorOffset)
        guard answered == Int32(bitPattern: xid ^ Self.syncXidBit), error == 0 else {
            throw BenchmarkError(
                """
                wrong reply: connection \(connection.pointee.index) expected the reply to the sync before xid \
                \(xid),
                """
                    + " but got xid \(answered) with error \(error)")
        }
        connection.pointee.syncedXid = xid
        return true
    }
}
