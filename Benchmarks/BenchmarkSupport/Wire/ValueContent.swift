import CoreTypes

/// What the values of creates and sets contain.
enum ValueContent: Sendable {
    /// The digits of the key, followed by a constant. A get can check the whole value.
    case constant
    /// New random bytes, which do not compress.
    case random
    /// A new JSON object, which compresses about as well as real metadata.
    case json

    /// Overwrites a constant value. A value that is too short for this content stays as it is.
    func fill(_ value: UnsafeMutableRawBufferPointer, using generator: inout SplitMix64) {
        switch self {
        case .random where value.count >= 8:
            for offset in stride(from: 0, to: value.count, by: 8) {
                value.storeBytes(of: generator.next(), toByteOffset: min(offset, value.count - 8), as: UInt64.self)
            }
        case .json where value.count >= JSONCorpus.byteCountMin:
            JSONCorpus.shared.fill(value, using: &generator)
        default: break
        }
    }
}
