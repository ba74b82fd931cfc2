package import CoreTypes

/// Formats a value as `0x` and hexadecimal digits, as ZooKeeper prints session IDs and zxids.
package func hexadecimal(_ value: UInt64) -> String { "0x" + String(value, radix: 16) }

package func hexadecimal(_ session: SessionID) -> String { hexadecimal(session.rawValue) }
