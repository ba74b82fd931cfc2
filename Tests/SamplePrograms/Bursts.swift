import Aviary

/// Writes in bursts from many tasks, and records which writes a full disk rejects.
struct Bursts {
    let store: any CoordinationStore
    let journal: Journal

    /// - Parameter shape: the numbers of tasks, writes per task and bytes per write, separated by `x`.
    func run(_ shape: String) async throws {
        let counts = shape.split(separator: "x").compactMap { Int($0) }
        try await withThrowingDiscardingTaskGroup { group in
            for _ in 0..<counts[0] {
                group.addTask { for _ in 0..<counts[1] { try await write(byteCount: counts[2]) } }
            }
        }
        journal.write("listed \(try await store.childNames(of: "/", limit: .max).joined(separator: " "))")
    }

    private func write(byteCount: Int) async throws {
        do throws(any Error) {
            let data = [UInt8](repeating: 7, count: byteCount)
            let created = try await store.create("/n", data, mode: .persistentSequential, access: [.open])
            journal.write("created \(created.path.dropFirst())")
        } catch AviaryError.Code.diskFull {
            journal.write("full")
        }
    }
}
