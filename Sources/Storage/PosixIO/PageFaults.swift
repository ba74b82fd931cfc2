internal import CPosix

package enum PageFaults {
    /// The number of page faults of this process that waited for the disk. Costs a system call.
    package static var majorCount: Int { Int(aviary_major_fault_count()) }
}
