import BenchmarkSupport
import CoreTypes

/// Repeats an operation in several tasks, and returns the number of calls and the calls per second.
func taskRate(
    taskCount: Int, nanoseconds: UInt64, seed: Int = 0,
    _ operation: @escaping @Sendable (_ task: Int, _ random: Int) async throws -> Void
) async throws -> (count: Int, rate: Double) {
    let start = monotonicNanoseconds()
    let count = try await withThrowingTaskGroup(of: Int.self) { group in
        for task in 0..<taskCount {
            group.addTask {
                var (generator, count) = (SplitMix64(seed: UInt64(seed << 40 + taskCount << 20 + task)), 0)
                repeat {
                    try await operation(task, Int(generator.next() >> 1))
                    count += 1
                } while monotonicNanoseconds() - start < nanoseconds
                return count
            }
        }
        return try await group.reduce(0, +)
    }
    return (count, perSecond(count, since: start))
}
