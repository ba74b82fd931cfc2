internal import CIntrinsics
internal import CoreTypes

/// A bump allocator. All its memory is freed at once when the arena is destroyed.
///
/// Blocks never move, so allocated bytes keep their address. A large allocation gets a block of its own.
@safe
struct ByteArena: ~Copyable {
    /// Owns the memory. A reference keeps the bytes valid after the arena is destroyed.
    @safe
    final class Blocks {
        fileprivate var all = unsafe [UnsafeMutableRawPointer]()

        deinit { unsafe all.forEach { block in unsafe block.deallocate() } }
    }

    let blocks = Blocks()
    private var cursor: UnsafeMutableRawPointer?
    private var left = 0

    /// The number of bytes allocated, including alignment padding.
    private(set) var byteCount = 0

    private static let blockByteCount = 256 * 1_024
    private static let alignment = 8

    init() {}

    /// Rounds a size up to the size that `allocate` reserves for it.
    static func rounded(_ count: Int) -> Int { (count + (alignment - 1)) & ~(alignment - 1) }

    /// Allocates `count` uninitialised bytes. `count` must be at least 1.
    mutating func allocate(_ count: Int) -> UnsafeMutableRawPointer {
        let wanted = ByteArena.rounded(count)
        byteCount += wanted
        if wanted <= left, let start = unsafe cursor {
            unsafe cursor = start + wanted
            left -= wanted
            // Later allocations will use the memory that follows.
            unsafe aviary_prefetch(start + wanted + 320)
            unsafe aviary_prefetch(start + wanted + 384)
            return unsafe start
        }
        return unsafe allocateBlock(for: wanted)
    }

    @inline(never)
    private mutating func allocateBlock(for wanted: Int) -> UnsafeMutableRawPointer {
        let isOwnBlock = wanted > ByteArena.blockByteCount / 4
        let size = isOwnBlock ? wanted : ByteArena.blockByteCount
        let block = UnsafeMutableRawPointer.allocate(byteCount: size, alignment: 16)
        unsafe blocks.all.append(block)
        if !isOwnBlock {
            unsafe cursor = block + wanted
            left = size - wanted
        }
        return unsafe block
    }

    /// Copies a span into the arena.
    mutating func copy(_ span: RawSpan) -> ByteRun {
        let count = span.byteCount
        if count == 0 { return .empty }
        let start = unsafe allocate(count)
        unsafe span.withUnsafeBytes { source in
            if let base = source.baseAddress { unsafe start.copyMemory(from: base, byteCount: count) }
        }
        return unsafe ByteRun(start: start, count: count)
    }
}

/// A pointer and a length that refer to bytes in an arena. A run is valid only as long as its arena, so its holder must
/// be part of the same object as the arena or have a shorter lifetime.
@safe
struct ByteRun {
    var start: UnsafeMutableRawPointer?
    var count: Int

    static var empty: ByteRun { unsafe ByteRun(start: nil, count: 0) }

    /// The first `count` bytes.
    func prefix(_ count: Int) -> ByteRun { unsafe ByteRun(start: start, count: count) }

    /// The run without its first `dropped` bytes.
    func dropping(_ dropped: Int) -> ByteRun {
        unsafe ByteRun(start: start.map { unsafe $0 + dropped }, count: count - dropped)
    }
}

extension RawSpan {
    /// Whether a run holds the same bytes.
    @inline(__always)
    func equals(_ run: ByteRun) -> Bool { unsafe equals(RawSpan(run)) }

    /// The bytes of a run.
    ///
    /// - Important: the caller makes sure, by `_overrideLifetime` or by scope, that the arena outlives the span.
    @unsafe
    @_lifetime(immortal)
    init(_ run: ByteRun) {
        let span = unsafe RawSpan(
            _unsafeStart: UnsafeRawPointer(run.start ?? RawSpan.placeholder), byteCount: run.count)
        self = unsafe _overrideLifetime(span, borrowing: ())
    }

    /// A non-null address for empty spans.
    @unsafe
    private static var placeholder: UnsafeMutableRawPointer {
        unsafe UnsafeMutableRawPointer(bitPattern: 16).unsafelyUnwrapped
    }
}
