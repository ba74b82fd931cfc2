import Glibc

/// A file system on a modeled volume, which is mounted for the lifetime of this object.
///
/// A shell script owns the mounts and the loop device, and releases them on SIGTERM. The kernel sends that signal when
/// this tool ends for any reason.
final class MountedVolume {
    private let path: String
    private let logPath: String
    private let owner: ChildProcess
    /// The name of the loop device, such as `loop0`.
    private let device: Substring
    /// The process that delays and stores the blocks.
    private let model: Int32?

    /// Formats a new volume, and mounts it on an existing directory.
    init(_ model: VolumeModel, at path: String) throws {
        let state = "\(path).volume"
        try ScratchDirectory.makeEmpty(state)
        try VolumeProgram.compile(model, to: "\(state)/model")
        try TextFile.write(Self.script, to: "\(state)/mount.sh")
        self.path = path
        logPath = "\(state)/mount.log"
        let shell = [try ChildProcess.find("setpriv", package: "util-linux"), "--pdeathsig", "TERM", "bash"]
        owner = try ChildProcess(
            shell + ["\(state)/mount.sh", state, path, model.fileSystem.rawValue], logPath: logPath)
        while owner.isRunning, TextFile.line("\(state)/device") == nil { usleep(10_000) }
        guard let name = TextFile.line("\(state)/device") else {
            throw BenchmarkError("cannot mount the volume model at \(path); last output:\n\(owner.outputTail)")
        }
        device = name
        self.model = TextFile.line("\(state)/model.pid").flatMap { Int32($0) }
    }

    // The unmount writes all dirty pages at the volume's speed.
    deinit { owner.terminate(seconds: 600) }

    /// Drops this volume's data and metadata from the kernel's caches. No process may have a file open on it.
    func remount() throws {
        // A mount namespace that was created meanwhile keeps the file system mounted, and its caches with it.
        try ScratchDirectory.evict(path)
        try ChildProcess.run(ChildProcess.find("umount", package: "mount"), [path], logPath: logPath)
        try ChildProcess.run(ChildProcess.find("mount", package: "mount"), ["/dev/\(device)", path], logPath: logPath)
    }

    /// The processes that work for the volume: its model and the kernel's threads, which do not say whom they serve.
    var processes: [Int32] {
        let threads = TextFile.read("/proc/2/task/2/children")?.split(separator: " ") ?? []
        return [model].compactMap { $0 } + threads.compactMap { Int32($0) }
    }

    /// Returns the device's cumulative reads and writes.
    func traffic() throws -> (operations: Double, readBytes: Double, writtenBytes: Double) {
        let file = "/sys/block/\(device)/stat"
        // Reads and then writes have four fields each: requests, merges, sectors and milliseconds.
        let fields = TextFile.line(file)?.split(separator: " ").compactMap { Double($0) } ?? []
        guard fields.count >= 8 else { throw BenchmarkError("cannot read the device's counts from \(file)") }
        return (fields[0] + fields[4], fields[2] * 512, fields[6] * 512)
    }

    private static let script = """
        set -eu
        cd "$1"
        directory=$2
        device=
        release() {
            trap '' TERM
            set +e
            # Each step is deferred while its target is busy, because a killed server may still have open files.
            umount --quiet --lazy "$directory"
            [ -z "$device" ] || losetup --detach "$device"
            umount --quiet --lazy blocks || kill $!
            wait
        }
        trap release EXIT
        trap exit TERM

        touch blocks
        setsid nice -n -15 ./model "$PWD/blocks" &
        echo $! >model.pid
        until [ -s blocks ]; do
            kill -0 $!
            sleep 0.02
        done
        device=$(losetup --find --show --direct-io=on blocks)
        name=${device#/dev/}
        echo 'write through' >"/sys/block/$name/queue/write_cache"
        echo 256 >"/sys/block/$name/queue/max_sectors_kb"
        case $3 in
            ext4) mkfs.ext4 -q -N 20000 -E nodiscard,assume_storage_prezeroed=1 "$device" ;;
            xfs) mkfs.xfs -q -K "$device" ;;
        esac
        mount "$device" "$directory"
        chmod 700 "$directory"
        echo "$name" >device
        wait

        """
}
