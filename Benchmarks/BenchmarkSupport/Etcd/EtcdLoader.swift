import ToolOutput

/// Writes the keys of a tree to etcd, in pipelined transactions.
enum EtcdLoader {
    /// etcd's default `max-txn-ops`.
    private static let putCountMax = 128
    /// A message must fit into one HTTP/2 frame.
    private static let byteCountMax = 16_000
    /// The initial capacity of etcd's read buffer.
    private static let bufferedKeyCount = 512

    static func load(_ tree: TreeShape, on server: MeasuredServer) throws {
        let connection = try EtcdConnection(server.addresses[0])
        var content = MixContent(tree, owner: "")
        var (message, putCount, inFlightCount) = ([UInt8](), 0, 0)
        var progress = ProgressReporter()
        func send(leaving limit: Int) throws {
            _ = try connection.channel.call(EtcdMessages.transaction, message)
            (message, putCount, inFlightCount) = ([], 0, inFlightCount + 1)
            while inFlightCount > limit {
                try connection.flush()
                inFlightCount -= try connection.receive().answers.count
            }
        }
        for key in 0..<tree.keys.keyCount {
            let request = tree.creation(of: key)
            var operation: [UInt8] = []
            let value =
                request.valueByteCount < 8
                ? LoadPlan.value(byteCount: request.valueByteCount)[...] : content.value(request)
            ProtobufMessage.append(field: 2, EtcdMessages.request(content.path(request), value: value), to: &operation)
            if putCount == putCountMax || message.count + operation.count > byteCountMax {
                try send(leaving: 8)
                progress.note("creating on \(server.name)", UInt64(key), of: UInt64(tree.keys.keyCount), "keys")
            }
            ProtobufMessage.append(field: 2, operation, to: &message)
            putCount += 1
        }
        try send(leaving: 0)
        try synchronize(tree, on: server)
        guard tree.keys.keyCount > bufferedKeyCount else { return }
        // etcd 3.4 copies its read buffer for every read, and never shrinks it. The transactions have enlarged the
        // buffer, so reads would stay several times slower until a restart. First let the last batch commit.
        try PreciseTimer().wait(until: monotonicNanoseconds() + 1_000_000_000)
        try server.restart()
        try synchronize(tree, on: server)
    }

    /// A linearizable read waits until its member has applied all writes.
    private static func synchronize(_ tree: TreeShape, on server: MeasuredServer) throws {
        let read = EtcdMessages.request(tree.keys.path(0).utf8)
        for address in server.addresses { _ = try EtcdConnection(address).call(EtcdMessages.range, read) }
    }
}
