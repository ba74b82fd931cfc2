internal import CPosix

/// The file descriptor limit of this process, and its current usage.
package enum DescriptorLimit {
    /// The current soft limit, which is 1024 on many systems.
    package static var countMax: Int { Int(max(aviary_descriptor_limit(), 0)) }

    /// Raises the soft limit to the hard limit, and returns it. For executables only: a library must not change the
    /// limits of its host process.
    @discardableResult
    package static func raise() -> Int { Int(max(aviary_raise_descriptor_limit(), 0)) }

    /// The number of open descriptors. Reports the limit if no descriptor is left for counting them.
    package static var openCount: Int {
        let count = aviary_descriptor_count()
        return count < 0 ? countMax : Int(count)
    }
}
