package import Logging
package import ReplicaEngine

extension Logger {
    /// Logs the engine's notices, with their fields as metadata.
    ///
    /// - Parameter common: added to each line.
    package func log(_ notices: [Notice], common: @autoclosure () -> Metadata = [:]) {
        for line in notices {
            var metadata = common()
            for (key, value) in line.fields { metadata[key] = .string(value) }
            let level: Level =
                switch line.severity {
                case .critical: .error
                case .warning: .warning
                case nil: .notice
                }
            log(level: level, "\(line.message)", metadata: metadata)
        }
    }
}
