/// Everything that the server must know about an operation, apart from how to execute it.
///
/// Request ordering, scheduling, the lookahead, priority tickets, command versions, the audit log and `aviaryctl log` all
/// read `OpCode.traits`. None of them lists op codes.
package struct OperationTraits: Sendable {
    /// The fields of a request. Every layout but `other` begins with a path.
    package enum Layout: Sendable {
        case other
        case path, pathAndWatch, pathAndNumber
        case list, listWithData
        case create, createWithTTL, setData, setACL, checkStat, checkRead, checkRange
    }

    /// The rows of the store that an operation reads, starting from its path.
    package enum Reach: Sendable {
        case nothing, row, rowAndParent, data, children
    }

    /// How large a read can be.
    package enum Size: Comparable, Sendable {
        case small
        /// It can visit many znodes.
        case manyZnodes
        /// Its reply can be large, even if it visits few znodes.
        case manyNames
        /// Its reply can hold many values.
        case manyValues
    }

    /// How the operation is served as a request of its own.
    package let kind: RequestKind
    package let layout: Layout
    package let reach: Reach
    /// What the tree executes; nil if the operation is never part of a command.
    package private(set) var write: WriteOperation?
    /// The command version from which the tree executes `write`.
    package private(set) var commandVersion: UInt16 = 1
    package private(set) var size = Size.small
    /// Whether it is a read that a linearizable session executes only after a barrier.
    package private(set) var readsZnodes = false
    /// The request that can hold this operation: `multi`, `multiRead` or neither.
    package private(set) var container = Container.none

    package enum Container: Sendable { case none, multi, multiRead }

    init(_ kind: RequestKind, _ layout: Layout = .other, reach: Reach = .nothing) {
        (self.kind, self.layout, self.reach) = (kind, layout, reach)
    }

    init(
        write: WriteOperation, alone kind: RequestKind = .write, _ layout: Layout, reach: Reach, version: UInt16,
        in container: Container
    ) {
        self.init(kind, layout, reach: reach)
        (self.write, commandVersion, self.container, readsZnodes) = (write, version, container, kind == .local)
    }

    init(read layout: Layout, reach: Reach, size: Size, in container: Container) {
        self.init(.local, layout, reach: reach)
        (self.size, self.container, readsZnodes) = (size, container, true)
    }

    /// A read of something other than the current tree.
    init(local size: Size, reach: Reach) {
        self.init(.local, reach: reach)
        self.size = size
    }
}

/// How a request is served: through the replicated log, directly from this replica's tree, or not at all.
package enum RequestKind: Equatable, Sendable {
    /// Becomes a command: logged, applied, answered with its result.
    case write
    /// A write that closes the connection after its reply.
    case closeSession
    /// Answered once this replica has applied everything accepted before the request.
    case barrier
    /// Answered from this replica's local state.
    case local
    /// Authenticates an identity, which applies to all later requests.
    case auth
    /// An internal or unknown operation. The server replies with an error and closes the connection.
    case unknown
}
