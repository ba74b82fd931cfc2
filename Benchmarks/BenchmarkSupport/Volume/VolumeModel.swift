import Glibc

/// The limits of a modeled cloud volume. The defaults are the baseline of AWS gp3, with an assumed latency.
package struct VolumeModel: Sendable {
    package enum FileSystem: String, Sendable, CaseIterable {
        case ext4, xfs
    }

    package var operationsPerSecond = 3000
    package var mebibytesPerSecond = 125
    package var latencyMicroseconds = 800
    package var gibibytes = 12
    package var fileSystem = FileSystem.ext4

    package init() {}

    var note: String {
        "volume model: \(Format.count(operationsPerSecond)) IOPS, \(mebibytesPerSecond) MiB/s, "
            + "\(Format.time(Double(latencyMicroseconds) * 1000)) latency, \(gibibytes) GiB, \(fileSystem)"
    }

    /// Throws if this process cannot mount the model.
    func checkInstalled() throws {
        guard geteuid() == 0 else {
            throw BenchmarkError("cannot mount the volume model: it needs root; run this command with sudo")
        }
        _ = try ChildProcess.find("cc", package: "gcc libc6-dev")
        _ = try ChildProcess.find("losetup", package: "mount")
        _ = try ChildProcess.find("mkfs.\(fileSystem)", package: fileSystem == .xfs ? "xfsprogs" : "e2fsprogs")
        guard access("\(VolumeProgram.headerDirectory)/fuse_lowlevel.h", R_OK) == 0 else {
            throw BenchmarkError(
                "cannot compile the volume model: the FUSE headers are missing; run apt-get install libfuse3-dev")
        }
        for device in ["/dev/fuse", "/dev/loop-control"] where access(device, W_OK) != 0 {
            throw BenchmarkError(
                "cannot mount the volume model: \(device) is unavailable; run modprobe -a fuse loop, or use a privileged container"
            )
        }
    }
}
