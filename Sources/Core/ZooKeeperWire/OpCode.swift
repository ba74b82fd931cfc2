/// The operation that a request specifies. Most negative values are internal to servers.
///
/// Every integer is a valid value, so an unknown opcode gets an error reply and never traps. Source: `ZooDefs.OpCode`.
@usableFromInline
package struct OpCode: RawRepresentable, Hashable, Sendable {
    @usableFromInline package var rawValue: Int32

    /// Implemented by hand, because the compiler-synthesised `==` is not inlined across modules: each case of a
    /// `switch` on an op code would cost a function call.
    @inlinable
    package static func == (left: OpCode, right: OpCode) -> Bool { left.rawValue == right.rawValue }

    @inlinable
    package init(rawValue: Int32) { self.rawValue = rawValue }

    @inlinable init(_ known: Known) { rawValue = known.rawValue }

    /// `traits` switches over these exhaustively, so an operation without traits does not compile.
    @usableFromInline
    enum Known: Int32 {
        case notification = 0
        case create = 1
        case delete = 2
        case exists = 3
        case getData = 4
        case setData = 5
        case getACL = 6
        case setACL = 7
        case getChildren = 8
        case sync = 9
        case ping = 11
        case getChildren2 = 12
        case check = 13
        case multi = 14
        case create2 = 15
        case reconfig = 16
        case checkWatches = 17
        case removeWatches = 18
        case createContainer = 19
        case deleteContainer = 20
        case createTTL = 21
        case multiRead = 22
        case auth = 100
        case setWatches = 101
        case sasl = 102
        case getEphemerals = 103
        case getAllChildrenNumber = 104
        case setWatches2 = 105
        case addWatch = 106
        case whoAmI = 107
        case filteredList = 500
        case checkNotExists = 501
        case createIfNotExists = 502
        case removeRecursive = 503
        case checkStat = 504
        case tryRemove = 505
        case filteredListWithData = 506
        case listRecursive = 507
        case createSession = -10
        case closeSession = -11
        case error = -1
        case childPage = 7_000
        case administer = 7_001
        case changePage = 7_010
        case checkRead = 7_020
        case openView = 7_021
        case closeView = 7_022
        case viewZnode = 7_023
        case viewChildren = 7_024
        case checkRange = 7_025
        case viewValues = 7_026
    }

    @inlinable package static var notification: OpCode { OpCode(.notification) }
    @inlinable package static var create: OpCode { OpCode(.create) }
    @inlinable package static var delete: OpCode { OpCode(.delete) }
    @inlinable package static var exists: OpCode { OpCode(.exists) }
    @inlinable package static var getData: OpCode { OpCode(.getData) }
    @inlinable package static var setData: OpCode { OpCode(.setData) }
    @inlinable package static var getACL: OpCode { OpCode(.getACL) }
    @inlinable package static var setACL: OpCode { OpCode(.setACL) }
    @inlinable package static var getChildren: OpCode { OpCode(.getChildren) }
    @inlinable package static var sync: OpCode { OpCode(.sync) }
    @inlinable package static var ping: OpCode { OpCode(.ping) }
    @inlinable package static var getChildren2: OpCode { OpCode(.getChildren2) }
    /// Valid only inside a multi. The server rejects it as a request of its own.
    @inlinable package static var check: OpCode { OpCode(.check) }
    @inlinable package static var multi: OpCode { OpCode(.multi) }
    @inlinable package static var create2: OpCode { OpCode(.create2) }
    @inlinable package static var reconfig: OpCode { OpCode(.reconfig) }
    @inlinable package static var checkWatches: OpCode { OpCode(.checkWatches) }
    @inlinable package static var removeWatches: OpCode { OpCode(.removeWatches) }
    @inlinable package static var createContainer: OpCode { OpCode(.createContainer) }
    /// Between servers only; a client that sends it is refused.
    @inlinable package static var deleteContainer: OpCode { OpCode(.deleteContainer) }
    @inlinable package static var createTTL: OpCode { OpCode(.createTTL) }
    @inlinable package static var multiRead: OpCode { OpCode(.multiRead) }
    @inlinable package static var auth: OpCode { OpCode(.auth) }
    @inlinable package static var setWatches: OpCode { OpCode(.setWatches) }
    @inlinable package static var sasl: OpCode { OpCode(.sasl) }
    @inlinable package static var getEphemerals: OpCode { OpCode(.getEphemerals) }
    @inlinable package static var getAllChildrenNumber: OpCode { OpCode(.getAllChildrenNumber) }
    @inlinable package static var setWatches2: OpCode { OpCode(.setWatches2) }
    @inlinable package static var addWatch: OpCode { OpCode(.addWatch) }
    @inlinable package static var whoAmI: OpCode { OpCode(.whoAmI) }
    // ClickHouse Keeper extensions; see `KeeperRequests.swift`.

    @inlinable package static var filteredList: OpCode { OpCode(.filteredList) }
    /// Succeeds if the znode does not exist.
    @inlinable package static var checkNotExists: OpCode { OpCode(.checkNotExists) }
    @inlinable package static var createIfNotExists: OpCode { OpCode(.createIfNotExists) }
    @inlinable package static var removeRecursive: OpCode { OpCode(.removeRecursive) }
    @inlinable package static var checkStat: OpCode { OpCode(.checkStat) }
    /// A delete that reports success even if the znode cannot be deleted.
    @inlinable package static var tryRemove: OpCode { OpCode(.tryRemove) }
    @inlinable package static var filteredListWithData: OpCode { OpCode(.filteredListWithData) }
    @inlinable package static var listRecursive: OpCode { OpCode(.listRecursive) }

    /// Between servers only; a client that sends it is refused.
    @inlinable package static var createSession: OpCode { OpCode(.createSession) }
    @inlinable package static var closeSession: OpCode { OpCode(.closeSession) }
    /// Appears in ZooKeeper's transaction log and in the results of a failed multi. The server rejects it as a request.
    @inlinable package static var error: OpCode { OpCode(.error) }

    // Aviary's extensions; see the articles *Extensions* and *ViewFormat*.

    @inlinable package static var childPage: OpCode { OpCode(.childPage) }
    @inlinable package static var administer: OpCode { OpCode(.administer) }
    @inlinable package static var changePage: OpCode { OpCode(.changePage) }
    @inlinable package static var checkRead: OpCode { OpCode(.checkRead) }
    @inlinable package static var openView: OpCode { OpCode(.openView) }
    @inlinable package static var closeView: OpCode { OpCode(.closeView) }
    @inlinable package static var viewZnode: OpCode { OpCode(.viewZnode) }
    @inlinable package static var viewChildren: OpCode { OpCode(.viewChildren) }
    @inlinable package static var checkRange: OpCode { OpCode(.checkRange) }
    @inlinable package static var viewValues: OpCode { OpCode(.viewValues) }

    /// Whether a client may send this operation only to a server that lists it in its `ExtensionList`.
    package var isExtension: Bool { (7_000..<8_000).contains(rawValue) }

    @inline(__always)
    package var traits: OperationTraits {
        switch Known(rawValue: rawValue) {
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
        case .checkRange: .init(write: .checkRange, alone: .unknown, .checkRange, reach: .row, version: 6, in: .multi)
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
        case .viewChildren, .viewValues: .init(local: .manyZnodes, reach: .row)
        case .changePage: .init(local: .manyZnodes, reach: .nothing)
        case .ping, .setWatches, .setWatches2, .addWatch, .checkWatches, .removeWatches, .whoAmI, .administer,
            .closeView:
            .init(.local)
        case .sync: .init(.barrier, .path)
        case .closeSession: .init(.closeSession)
        case .auth: .init(.auth)
        case .notification, .deleteContainer, .sasl, .createSession, .error, nil: .init(.unknown)
        }
    }

    // Every request needs these. In this module, each compiles to a few comparisons.

    package var isWrite: Bool { traits.kind == .write }
    package var mayBeLargeRead: Bool { traits.size > .small }
    package var mayHaveLargeReply: Bool { traits.size >= .manyNames }

    package var isCreate: Bool { traits.write?.effect == .create }
}

/// An operation that the tree executes.
package enum WriteOperation: Sendable {
    case create, createIfNotExists, setData, setACL, delete, tryRemove, removeRecursive
    case check, checkNotExists, checkStat, checkRead, checkRange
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
        case .check, .checkStat, .checkRead, .checkRange: .check
        case .checkNotExists: .checkAbsence
        case .multi, .reconfig: .none
        }
    }
}
