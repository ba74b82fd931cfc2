package import CoreTypes

/// A gateway's connections, by index and by attachment.
package struct ConnectionList {
    package private(set) var all: [Connection] = []
    private var byAttachment: [UInt64: Connection] = [:]

    package var count: Int { all.count }

    package subscript(attachment: AttachmentID) -> Connection? { byAttachment[attachment.rawValue] }

    mutating func add(_ connection: Connection) {
        connection.listIndex = all.count
        all.append(connection)
    }

    mutating func noteAttachment(of connection: Connection) {
        byAttachment[connection.attachment.rawValue] = connection
    }

    mutating func remove(_ connection: Connection) {
        let index = connection.listIndex
        guard index < all.count, all[index] === connection else { return }
        all.swapAt(index, all.count - 1)
        all[index].listIndex = index
        all.removeLast()
        byAttachment[connection.attachment.rawValue] = nil
    }
}
