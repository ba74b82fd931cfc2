import DurableLog
import PosixIO
import SystemPackage
import TestDoubles

/// One injected fault in one file of one replica's disk, in a test case of the corruption matrix.
struct MatrixDamage: CustomStringConvertible {
    enum Kind {
        /// Bits of one byte are flipped.
        case flip(offset: UInt64, mask: UInt8)
        /// The bytes are replaced.
        case overwrite(offset: UInt64, bytes: [UInt8])
        /// Reading these bytes fails with an I/O error.
        case unreadable(Range<UInt64>)
        /// The file is deleted.
        case missing
        /// The file is truncated to zero bytes.
        case emptied
    }

    /// The zero-based index of the replica.
    var place: Int
    var path: FilePath
    var kind: Kind
    /// A description of the damaged structure, for reports.
    var target: String

    /// The affected byte range of the file.
    var touched: Range<UInt64> {
        switch kind {
        case .flip(let offset, _): offset..<(offset + 1)
        case .overwrite(let offset, let bytes): offset..<(offset + UInt64(bytes.count))
        case .unreadable(let range): range
        case .missing, .emptied: 0..<UInt64.max
        }
    }

    var description: String {
        let what =
            switch kind {
            case .flip(let offset, let mask): "bits \(mask) of byte \(offset) flipped"
            case .overwrite(let offset, let bytes): "\(bytes.count) bytes from \(offset) overwritten"
            case .unreadable(let range): "bytes \(range.lowerBound) to \(range.upperBound - 1) unreadable"
            case .missing: "missing"
            case .emptied: "emptied"
            }
        return "replica \(place + 1), \(target), \(path): \(what)"
    }

    /// Damages the disk of a replica that is not running.
    static func apply(_ damages: [MatrixDamage], to replica: MatrixReplica) {
        var image = replica.disk.image
        var faults: [FaultInjection] = []
        for damage in damages {
            switch damage.kind {
            case .flip(let offset, let mask): image.damage(damage.path, at: offset, flipping: mask)
            case .overwrite(let offset, let bytes): image.overwrite(damage.path, at: offset, with: bytes)
            case .unreadable(let range):
                faults.append(
                    FaultInjection(
                        .read, errno: .ioError, isPersistent: true, pathPart: damage.path.string, offsets: range))
            case .missing: image.lose(damage.path)
            case .emptied: image.empty(damage.path)
            }
        }
        replica.disk = MemoryFileSystem(image: image)
        replica.disk.inject(faults)
    }
}

/// A fault that deletes or empties whole files of a replica, or damages its segment headers, its `identity` file or its
/// `life` file, which counts process starts.
enum MatrixFileFault: String, CaseIterable {
    case nothing
    case firstSegmentMissing
    case lastSegmentMissing
    case firstSegmentEmptied
    case lastSegmentEmptied
    case bothHeadersOfTheFirst
    case bothHeadersOfTheLast
    case oneHeaderOfEach
    case oneHeaderUnreadable
    case allSegmentsMissing
    case identityMissing
    case identityDamaged
    case lifeDamaged

    /// The number of ways to give each of three replicas one fault.
    static let combinationCount = allCases.count * allCases.count * allCases.count

    /// The damage that this fault does to a disk.
    func damages(of disk: MatrixHistory.Disk, at place: Int) -> [MatrixDamage] {
        let segments = disk.image.paths.filter { $0.string.hasPrefix("/data/log/log-") }
        let first = disk.groups[0].path
        let last = disk.groups[disk.groups.count - 1].path
        func damage(_ path: FilePath, _ kind: MatrixDamage.Kind) -> MatrixDamage {
            MatrixDamage(place: place, path: path, kind: kind, target: rawValue)
        }
        func copy(_ path: FilePath) -> UInt64 { (disk.image.byteCount(of: path) ?? 4_096) - 4_096 }
        switch self {
        case .nothing: return []
        case .firstSegmentMissing: return [damage(first, .missing)]
        case .lastSegmentMissing: return [damage(last, .missing)]
        case .firstSegmentEmptied: return [damage(first, .emptied)]
        case .lastSegmentEmptied: return [damage(last, .emptied)]
        case .bothHeadersOfTheFirst: return [0, copy(first)].map { damage(first, .flip(offset: $0 + 20, mask: 4)) }
        case .bothHeadersOfTheLast: return [0, copy(last)].map { damage(last, .flip(offset: $0 + 20, mask: 4)) }
        case .oneHeaderOfEach: return segments.map { damage($0, .flip(offset: 20, mask: 4)) }
        case .oneHeaderUnreadable: return [damage(first, .unreadable(copy(first)..<(copy(first) + 4_096)))]
        case .allSegmentsMissing: return segments.map { damage($0, .missing) }
        case .identityMissing: return [damage("/data/identity", .missing)]
        case .identityDamaged:
            return [damage("/data/identity", .overwrite(offset: 0, bytes: [UInt8](repeating: 0, count: 16)))]
        case .lifeDamaged: return [damage("/data/life", .overwrite(offset: 0, bytes: [0, 0]))]
        }
    }
}
