/// The metrics of the journal and the change feed.
package struct JournalStatus: Sendable {
    var byteCount = 0
    var unwrittenByteCount = 0
    var oldestZxid: Int64 = 0
    var pageCount = 0
    var sentByteCount = 0
    var fileReadCount = 0
    var tooOldCount = 0
}
