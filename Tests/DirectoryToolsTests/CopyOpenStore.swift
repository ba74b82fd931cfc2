import Foundation

/// Copies the directory of an open, idle store, as a killed process would leave it.
///
/// The log prepares its next segments in the background, and renames each one when it is complete. A copy that
/// overlaps a rename fails, so it is repeated.
func copyOpenStore(_ source: String, to target: String) throws {
    let files = FileManager.default
    while true {
        let names = try files.subpathsOfDirectory(atPath: source)
        let result = Result { try files.copyItem(atPath: source, toPath: target) }
        if try files.subpathsOfDirectory(atPath: source) == names { return try result.get() }
        try files.removeItem(atPath: target)
    }
}
