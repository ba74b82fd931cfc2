package import Logging

/// A log handler whose copies share one level, so that an operator can change it at run time.
package protocol AdjustableLogHandler: LogHandler {
    func setSharedLevel(_ level: Logger.Level)
}
