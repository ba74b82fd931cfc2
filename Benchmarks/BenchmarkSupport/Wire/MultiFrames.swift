import CoreTypes

/// Builds multis that create or delete a list of keys.
final class MultiFrames {
    private let operation: Operation
    private let keys: KeySpace
    private let template: RequestTemplate
    private let content: ValueContent
    private var random = SplitMix64(seed: 1)

    /// The size of the operation on one key.
    var partByteCount: Int { ReplyLayout.multiHeaderByteCount + template.byteCount - RequestTemplate.headerByteCount }

    /// - Parameter content: what replaces `value` for each key.
    init(_ operation: Operation, of keys: KeySpace, value: [UInt8], content: ValueContent = .constant) {
        self.operation = operation
        self.keys = keys
        template = RequestTemplate(operation, keySpace: keys, value: value)
        self.content = content
    }

    deinit { template.deallocate() }

    /// Returns one multi. The create of a directory's first key is preceded by the create of that directory.
    func frame(_ list: [Int], xid: Int32) -> [UInt8] {
        let request = UnsafeRawBufferPointer(start: template.start, count: template.byteCount)
        var frame = FrameBuilder(operation: Operation.multi.rawValue, xid: xid)
        var header = FrameBuilder()
        header.appendMultiHeader(operation)
        for key in list {
            let directory = key / KeySpace.directoryKeyCount
            if operation == .create, keys.hasDirectories, key.isMultiple(of: KeySpace.directoryKeyCount) {
                frame.append(raw: header.body)
                frame.appendBody(.create, path: ArraySlice(keys.directoryPath(directory).utf8), value: [])
            }
            template.aim(directory: UInt32(directory), key: UInt32(key), at: template.start)
            template.fill(content, at: template.start, using: &random)
            frame.append(raw: header.body)
            frame.append(raw: UnsafeRawBufferPointer(rebasing: request[RequestTemplate.headerByteCount...]))
        }
        frame.appendMultiHeader(nil)
        return frame.finished()
    }
}
