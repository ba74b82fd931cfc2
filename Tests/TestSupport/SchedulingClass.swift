import Foundation

/// The calling thread's scheduling parameters, from `/proc/thread-self/stat`; see proc(5).
package enum SchedulingClass {
    /// Field 41: 0 for `SCHED_OTHER`, 5 for `SCHED_IDLE`.
    package static var policy: Int? { field(41) }

    /// Field 19.
    package static var niceness: Int? { field(19) }

    private static func field(_ number: Int) -> Int? {
        guard let text = try? String(contentsOfFile: "/proc/thread-self/stat", encoding: .utf8),
            let end = text.lastIndex(of: ")")
        else { return nil }
        // The third field follows the name.
        let fields = text[text.index(after: end)...].split(separator: " ")
        return number - 3 < fields.count ? Int(fields[number - 3]) : nil
    }
}
