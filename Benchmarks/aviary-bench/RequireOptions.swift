import ArgumentParser
import BenchmarkSupport

/// The bounds that a load comparison must meet.
struct RequireOptions: ParsableArguments {
    @Option(
        help: """
            Exit with 2 unless this bound is met, such as 'set/16x8:rate>=3'. Bounds apply to the ratio to ZooKeeper, \
            or to the server given by @NAME. Can be repeated.
            """)
    var require: [String] = []

    func validate() throws { try validating(requirements) }

    func requirements() throws -> [Requirement] { try require.map { try Requirement(parsing: $0) } }
}
