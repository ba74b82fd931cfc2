package import CoreTypes
package import ZooKeeperWire

/// A change in a session's state, which is reported to the affected attachment.
package struct SessionEvent: Equatable, Sendable {
    package enum Kind: UInt8, Sendable {
        /// The attachment asked for a new session and holds it.
        case opened
        /// The attachment asked for a session that exists and holds it now.
        case attached
        /// The request was rejected: the session does not exist, the password is wrong, or there are too many sessions.
        case refused
        /// The client closed the session.
        case closed
        /// The session timed out.
        case expired
        /// Another attachment now holds the session, so this attachment's connection must be closed.
        case moved
    }

    /// The zero-based index, in its proposal, of the command that caused the event.
    package var commandIndex: Int32
    package var kind: Kind
    package var session: SessionID
    package var attachment: AttachmentID
    package var timeoutMilliseconds: UInt32
    package var password: SessionPassword
    package var isHidden: Bool
    package var zxid: Zxid
    /// For `refused`, the sequence number of the rejected open or attach command. It tells the attachment which of its
    /// attempts failed.
    package var sequence: UInt64

    package init(
        commandIndex: Int32, kind: Kind, session: SessionID, attachment: AttachmentID, timeoutMilliseconds: UInt32 = 0,
        password: SessionPassword = .zero, isHidden: Bool = false, zxid: Zxid, sequence: UInt64 = 0
    ) {
        self.commandIndex = commandIndex
        self.kind = kind
        self.session = session
        self.attachment = attachment
        self.timeoutMilliseconds = timeoutMilliseconds
        self.password = password
        self.isHidden = isHidden
        self.zxid = zxid
        self.sequence = sequence
    }
}
