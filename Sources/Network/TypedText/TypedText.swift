internal import FoundationEssentials

/// The bytes of a text file are not UTF-8.
package struct NotUTF8: Error, CustomStringConvertible {
    package init() {}

    package var description: String { "the text is not UTF-8; save it as UTF-8, or convert it with iconv" }
}

extension String {
    /// Decodes text that a person has typed or saved: UTF-8, with or without a byte order mark.
    package init(typed bytes: [UInt8]) throws(NotUTF8) {
        // UTF-16 without a mark is often valid UTF-8, but has zeros.
        guard let text = String(bytes: bytes, encoding: .utf8), !bytes.contains(0) else { throw NotUTF8() }
        self = text
    }
}
