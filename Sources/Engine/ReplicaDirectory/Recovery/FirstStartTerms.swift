package import SystemPackage

/// What the configuration and the command line allow a directory without a tree to do.
package struct FirstStartTerms: Sendable {
    /// `db.autocreate`.
    package var autocreates = true
    /// `--initialize`.
    package var isInitializing = false
    /// Whether the configuration lists another voter, from which the server could get a tree.
    package var hasOtherVoters = false
    /// The file outside the directory that shows this server to be a member of a larger cluster; nil if there is none.
    package var clusterRecord: FilePath?

    package init() {}
}
