/// The metrics of the journal and the change feed.
package struct JournalStatus: Sendable {
    var byteCount = 0
    var unwrittenByteCount = 0
    var oldestZxid: Int64 = 0
    var pageCount = 0
    var sentByteCount = 0
    var fileReadCount = 0
    var tooOldCount = 0

    var figures: [(key: String, value: String)] {
        [
            ("journal_bytes", "\(byteCount)"),
            ("journal_unwritten_bytes", "\(unwrittenByteCount)"),
            ("feed_oldest_zxid", "\(oldestZxid)"),
            ("feed_pages", "\(pageCount)"),
            ("feed_sent_bytes", "\(sentByteCount)"),
            ("feed_file_reads", "\(fileReadCount)"),
            ("feed_positions_too_old", "\(tooOldCount)"),
        ]
    }
}
