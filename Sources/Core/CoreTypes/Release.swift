/// The release of Aviary that this source tree is or will become.
package enum Release {
    /// The only place that holds the number: `--version` prints it, and the Debian package takes it from there.
    package static let version = "0.3"
}
