/// The metrics of the journal and the change feed.
package struct JournalStatus: Sendable {
    package var byteCount = 0
    package var unwrittenByteCount = 0
    package var oldestZxid: Int64 = 0
    package var pageCount = 0
    package var sentByteCount = 0
    package var fileReadCount = 0
    package var tooOldCount = 0

    package init() {}
}
