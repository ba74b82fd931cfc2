internal import SystemPackage

/// The resident memory of this process, as Linux reports it.
package struct ResidentMemory: Equatable, Sendable {
    /// The total (`VmRSS`).
    package var byteCount: UInt64
    /// Private memory: heap and stacks (`RssAnon`).
    package var anonymousByteCount: UInt64
    /// Pages of mapped files, which the kernel can reclaim (`RssFile`).
    package var fileByteCount: UInt64

    /// Reads the current values.
    package static func read(_ fileSystem: RealFileSystem = RealFileSystem()) throws(FileError) -> ResidentMemory {
        let bytes = try fileSystem.readStream("/proc/self/status", byteCountMax: 65_536)
        return ResidentMemory(status: String(decoding: bytes, as: UTF8.self))
    }

    /// Parses the text of `/proc/self/status`. A missing line counts as 0.
    package init(status: String) {
        func field(_ name: String) -> UInt64 {
            for line in status.split(separator: "\n") where line.hasPrefix(name + ":") {
                let digits = line.drop { !$0.isNumber }.prefix { $0.isNumber }
                return (UInt64(digits) ?? 0) * 1024
            }
            return 0
        }
        byteCount = field("VmRSS")
        anonymousByteCount = field("RssAnon")
        fileByteCount = field("RssFile")
    }
}
