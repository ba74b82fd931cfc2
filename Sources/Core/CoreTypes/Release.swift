/// The release of Aviary that this source tree is or will become.
package enum Release {
    /// The only definition of the version number. `--version` prints it, and the Debian package reads it from that
    /// output.
    package static let version = "0.7"
}
