/// A histogram of durations, with eight buckets per power of two.
package struct TimeHistogram: Sendable {
    private var counts = [UInt64](repeating: 0, count: 8 * 64)
    package private(set) var count: UInt64 = 0
    package private(set) var sumNanoseconds: UInt64 = 0
    package private(set) var maxNanoseconds: UInt64 = 0

    package init() {}

    package mutating func add(nanoseconds: UInt64, times: UInt64 = 1) {
        counts[Self.bucket(nanoseconds)] += times
        count += times
        sumNanoseconds &+= nanoseconds &* times
        maxNanoseconds = max(maxNanoseconds, nanoseconds)
    }

    /// Returns the duration at `quantile`, accurate to one eighth. Returns 0 if the histogram is empty.
    package func nanoseconds(quantile: Double) -> UInt64 {
        guard count > 0 else { return 0 }
        let rank = UInt64((Double(count) * quantile).rounded(.up))
        var seen: UInt64 = 0
        for bucket in counts.indices {
            seen += counts[bucket]
            if seen >= max(rank, 1) { return min(Self.upperBound(bucket), maxNanoseconds) }
        }
        return maxNanoseconds
    }

    /// Returns the number of samples at or below each of the ascending `bounds`. If a bound falls inside a bucket, that
    /// bucket is not counted, so samples up to one eighth below the bound may be missed.
    package func counts(upTo bounds: [UInt64]) -> [UInt64] {
        var (result, seen, bucket): ([UInt64], UInt64, Int) = ([], 0, 0)
        for bound in bounds {
            while bucket < counts.count, Self.upperBound(bucket) <= bound {
                seen += counts[bucket]
                bucket += 1
            }
            result.append(seen)
        }
        return result
    }

    private static func bucket(_ value: UInt64) -> Int {
        guard value >= 8 else { return Int(value) }
        let exponent = 63 - value.leadingZeroBitCount
        return (exponent - 2) * 8 + Int((value >> UInt64(exponent - 3)) & 7)
    }

    private static func upperBound(_ bucket: Int) -> UInt64 {
        guard bucket >= 8 else { return UInt64(bucket) }
        let exponent = UInt64(bucket / 8 + 2)
        let width = UInt64(1) << (exponent - 3)
        return (UInt64(1) << exponent) + UInt64(bucket % 8) * width + (width - 1)
    }
}
