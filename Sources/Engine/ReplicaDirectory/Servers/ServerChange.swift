internal import ZnodeTree
package import ZooKeeperWire

/// A requested change to the server list, from `reconfig`, `aviaryctl` or the library.
package struct ServerChange: Sendable {
    /// The servers to add or update and the policy settings to apply, as lines of a `ServerList`.
    package var joining: [String] = []
    /// The IDs of the servers to remove.
    package var leaving: [String] = []
    /// Whether to remove every server that is not in `joining`.
    package var replacesAll = false
    /// The version that the current list must have; nil for any version.
    package var fromVersion: UInt64?
    /// Whether to make the change even if the new voters have no healthy quorum.
    package var risksOutage = false
    /// Whether each entry must have an election port and a client port, as ZooKeeper's `reconfig` requires.
    package var needsAllPorts = false
    package var voterCountMin = 1

    package init(joining: [String] = [], leaving: [String] = []) {
        self.joining = joining
        self.leaving = leaving
    }
}

/// The reason why a change is rejected: an error code for the client, and a message for the operator.
package struct ServerChangeRefusal: Error {
    package var code: ErrorCode
    package var reason: String
    /// Whether the change becomes possible once the servers that are catching up have done so.
    package var awaitsCatchUp = false

    package init(_ code: ErrorCode, _ reason: String) {
        self.code = code
        self.reason = reason
    }
}
