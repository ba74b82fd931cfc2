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
        case create, createWithTTL, setData, setACL, checkStat, checkRead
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

    fileprivate init(_ kind: RequestKind, _ layout: Layout = .other, reach: Reach = .nothing) {
        (self.kind, self.layout, self.reach) = (kind, layout, reach)
    }

    fileprivate init(
        write: WriteOperation, alone kind: RequestKind = .write, _ layout: Layout, reach: Reach, version: UInt16,
        in container: Container
    ) {
        self.init(kind, layout, reach: reach)
        (self.write, commandVersion, self.container, readsZnodes) = (write, version, container, kind == .local)
    }

    fileprivate init(read layout: Layout, reach: Reach, size: Size, in container: Container) {
        self.init(.local, layout, reach: reach)
        (self.size, self.container, readsZnodes) = (size, container, true)
    }

    /// A read of something other than the current tree.
    fileprivate init(local size: Size, reach: Reach) {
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

/// An operation that the tree executes.
package enum WriteOperation: Sendable {
    case create, createIfNotExists, setData, setACL, delete, tryRemove, removeRecursive
    case check, checkNotExists, checkStat, checkRead
    case multi, reconfig

    /// What an operation does to the znode at its path.
    package enum Effect: Sendable {
        case create, setData, setACL, delete, deleteSubtree, check, checkAbsence
        /// The operation has no path.
        case none
    }

    package var effect: Effect {
        switch self {
        case .create, .createIfNotExists: .create
        case .setData: .setData
        case .setACL: .setACL
        case .delete, .tryRemove: .delete
        case .removeRecursive: .deleteSubtree
        case .check, .checkStat, .checkRead: .check
        case .checkNotExists: .checkAbsence
        case .multi, .reconfig: .none
        }
    }
}

extension OpCode {
    @inline(__always)
    package var traits: OperationTraits {
        switch self {
        case .setData: .init(write: .setData, .setData, reach: .row, version: 1, in: .multi)
        case .create, .create2, .createContainer:
            .init(write: .create, .create, reach: .rowAndParent, version: 1, in: .multi)
        case .createTTL: .init(write: .create, .createWithTTL, reach: .rowAndParent, version: 1, in: .multi)
        case .createIfNotExists: .init(write: .createIfNotExists, .create, reach: .rowAndParent, version: 2, in: .multi)
        case .delete: .init(write: .delete, .pathAndNumber, reach: .rowAndParent, version: 1, in: .multi)
        case .tryRemove: .init(write: .tryRemove, .pathAndNumber, reach: .rowAndParent, version: 2, in: .multi)
        case .removeRecursive: .init(write: .removeRecursive, .pathAndNumber, reach: .children, version: 2, in: .multi)
        case .setACL: .init(write: .setACL, .setACL, reach: .row, version: 1, in: .none)
        case .multi: .init(write: .multi, .other, reach: .nothing, version: 1, in: .none)
        case .reconfig: .init(write: .reconfig, .other, reach: .nothing, version: 3, in: .none)

        case .check: .init(write: .check, alone: .unknown, .pathAndNumber, reach: .row, version: 1, in: .multi)
        case .checkRead: .init(write: .checkRead, alone: .unknown, .checkRead, reach: .row, version: 5, in: .multi)
        case .checkStat: .init(write: .checkStat, alone: .local, .checkStat, reach: .row, version: 2, in: .multi)
        case .checkNotExists:
            .init(write: .checkNotExists, alone: .local, .pathAndNumber, reach: .row, version: 2, in: .multi)

        case .getData: .init(read: .pathAndWatch, reach: .data, size: .small, in: .multiRead)
        case .exists: .init(read: .pathAndWatch, reach: .row, size: .small, in: .multiRead)
        case .getACL: .init(read: .path, reach: .row, size: .small, in: .none)
        case .getChildren, .getChildren2: .init(read: .pathAndWatch, reach: .children, size: .manyNames, in: .multiRead)
        case .filteredList: .init(read: .list, reach: .children, size: .manyNames, in: .multiRead)
        case .filteredListWithData: .init(read: .listWithData, reach: .children, size: .manyValues, in: .multiRead)
        case .listRecursive: .init(read: .pathAndNumber, reach: .children, size: .manyNames, in: .multiRead)
        case .getAllChildrenNumber: .init(read: .path, reach: .children, size: .manyZnodes, in: .none)
        case .getEphemerals: .init(read: .path, reach: .nothing, size: .manyZnodes, in: .none)
        case .multiRead: .init(read: .other, reach: .nothing, size: .manyValues, in: .none)
        case .childPage: .init(read: .other, reach: .children, size: .small, in: .none)
        case .openView: .init(read: .other, reach: .nothing, size: .small, in: .none)

        case .viewZnode: .init(local: .small, reach: .row)
        case .viewChildren: .init(local: .manyZnodes, reach: .row)
        case .changePage: .init(local: .manyZnodes, reach: .nothing)
        case .ping, .setWatches, .setWatches2, .addWatch, .checkWatches, .removeWatches, .whoAmI, .administer,
            .closeView:
            .init(.local)
        case .sync: .init(.barrier, .path)
        case .closeSession: .init(.closeSession)
        case .auth: .init(.auth)
        default: .init(.unknown)
        }
    }

    // Every request needs these. In this module, each compiles to a few comparisons.

    package var isWrite: Bool { traits.kind == .write }
    package var mayBeLargeRead: Bool { traits.size > .small }
    package var mayHaveLargeReply: Bool { traits.size >= .manyNames }

    package var isCreate: Bool { traits.write?.effect == .create }
}
