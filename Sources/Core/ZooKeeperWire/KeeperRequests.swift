/// A ClickHouse Keeper list request. `filteredList` adds a filter to getChildren, and `filteredListWithData` can also
/// request each child's Stat and data.
package struct ListRequest: ~Escapable {
    /// Selects the children to return.
    package enum Filter: UInt8, Sendable {
        case all, persistent, ephemeral
    }

    package let path: RawSpan
    package let wantsWatch: Bool
    package let filter: Filter
    package let wantsStats: Bool
    package let wantsData: Bool

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader, hasData: Bool) throws(JuteError) {
        path = try reader.requiredString()
        wantsWatch = try reader.boolean()
        // As in Keeper, an unknown filter selects all children.
        filter = Filter(rawValue: try reader.byte()) ?? .all
        wantsStats = hasData ? try reader.boolean() : false
        wantsData = hasData ? try reader.boolean() : false
    }
}

/// A check that succeeds if a znode's version and Stat match the given ones. -1 in the version or in a Stat field
/// matches any value.
package struct CheckStatRequest: ~Escapable {
    package let path: RawSpan
    package let version: Int32
    package let stat: Stat

    @_lifetime(copy reader)
    @_lifetime(reader: copy reader)
    package init(from reader: inout JuteReader) throws(JuteError) {
        path = try reader.requiredString()
        version = try reader.int32()
        stat = try Stat(from: &reader)
    }
}

/// The feature discovery znodes that ClickHouse Keeper clients read.
package struct KeeperFeatures {
    /// The znode that Keeper clients read first on each connection. A connection that reads it receives `multiRead`
    /// errors in Keeper's format.
    package static let path: StaticString = "/keeper/feature_flags"
    /// The znode that older Keeper clients read instead.
    package static let versionPath: StaticString = "/keeper/api_version"
    /// Holds the size in bytes, in ASCII decimal, above which a Keeper client refuses to send a request.
    package static let requestSizePath: StaticString = "/keeper/max_request_size"
    /// One bit per feature, most significant first. First byte: filtered list, multi-read, check-not-exists,
    /// create-if-not-exists, recursive remove, watches in a multi, check-stat, persistent watches. Second byte: create
    /// with stats, try-remove, list with data, recursive list, TTL znodes, containers, maximum request size.
    package static let flags: [UInt8] = [0b1111_1111, 0b1111_1110]
    /// API version 3, which implies the first three features of `flags`.
    package static let version: [UInt8] = [UInt8(ascii: "3")]
    /// The protocol versions of a connect request that ask for 64-bit xids, without and with tracing.
    package static let wideXidVersions: ClosedRange<Int32> = 11...12
}
