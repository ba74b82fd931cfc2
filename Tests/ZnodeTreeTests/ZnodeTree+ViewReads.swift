import CoreTypes
import ZooKeeperWire

@testable import ZnodeTree

/// Reads of a view by a client without identities.
extension ZnodeTree {
    mutating func znode(at path: [UInt8], in view: TreeView?) throws -> ViewedZnode? {
        try read(view, identities: RawSpan()) { cursor throws(TreeFailure) in
            try cursor.znode(at: path.span.bytes, wantsData: true)
        }
    }

    mutating func children(of path: [UInt8], _ range: ChildRange, in view: TreeView) throws -> ViewedPage {
        try read(view, identities: RawSpan()) { cursor throws(TreeFailure) in
            try cursor.page(of: path.span.bytes, range)
        }
    }

    mutating func count(of path: [UInt8], _ range: ChildRange, in view: TreeView) throws
        -> (count: Int, resumeKey: [UInt8]?)
    {
        try read(view, identities: RawSpan()) { cursor throws(TreeFailure) in
            try cursor.count(of: path.span.bytes, range)
        }
    }

    /// Reads as an embedded store does: without a view if one lookup is enough.
    mutating func committedZnode(at path: [UInt8]) throws -> ViewedZnode? {
        do {
            return try znode(at: path, in: nil)
        } catch TreeFailure.refused(.viewExpired) {
            let view = openView(until: Tick(rawValue: 1), byteCountMax: .max)
            defer { views.close(view) }
            return try znode(at: path, in: view)
        }
    }
}
