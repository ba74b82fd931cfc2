import Glibc

private typealias Read = @convention(c) (Int32, UnsafeMutableRawPointer?, Int) -> Int

/// A sanitizer's `read` if there is one, and otherwise glibc's under its other name.
private let systemRead = unsafeBitCast(dlsym(nil, "__interceptor_read") ?? dlsym(nil, "__read"), to: Read.self)

/// Replaces `read` in this program.
///
/// Linux reports EINVAL when a connection times out behind a blackhole route. SwiftNIO takes that error for a
/// programming mistake and stops the process, and has no hook before its read.
@_cdecl("read")
package func tolerantRead(_ descriptor: Int32, _ buffer: UnsafeMutableRawPointer?, _ byteCount: Int) -> Int {
    let result = systemRead(descriptor, buffer, byteCount)
    guard result < 0, errno == EINVAL else { return result }
    var status = stat()
    let isSocket = fstat(descriptor, &status) == 0 && status.st_mode & S_IFMT == S_IFSOCK
    errno = isSocket ? EHOSTUNREACH : EINVAL
    return result
}
