import Foundation
import Logging
import PosixIO
import Testing

@testable import TLS

/// The golden files hold one test-only key, made by `keytool` with the password `changeit`.
@Suite("key stores")
struct KeyStoreTests {
    private static func path(_ name: String) -> String {
        URL(filePath: #filePath).deletingLastPathComponent().path + "/Golden/" + name
    }

    private static func bytes(_ name: String) throws -> [UInt8] {
        Array(try Data(contentsOf: URL(filePath: path(name))))
    }

    @Test("each format gives the same key and certificate", arguments: ["keys.jks", "keys.p12"])
    func formats(name: String) throws {
        let (store, text) = (
            try KeyStore(Self.bytes(name), password: "changeit", wantsKey: true),
            try KeyStore(Self.bytes("keys.pem"), password: "changeit", wantsKey: true)
        )
        #expect(store.key != nil && store.key == text.key && store.certificates == text.certificates)
    }

    @Test(
        "a key cannot be read without its password", arguments: ["keys.jks", "keys.p12", "keys.pem"],
        [nil, "other", String(repeating: "x", count: 5_000)])
    func passwords(name: String, password: String?) throws {
        let bytes = try Self.bytes(name)
        #expect(throws: TLSError.self) { try KeyStore(bytes, password: password, wantsKey: true) }
    }

    @Test("a truncated file is refused", arguments: ["keys.jks", "keys.p12", "keys.pem"])
    func cutShort(name: String) throws {
        let bytes = try Self.bytes(name)
        for count in 0..<(bytes.count - 1) {
            #expect(throws: TLSError.self) {
                try KeyStore(Array(bytes[..<count]), password: "changeit", wantsKey: true)
            }
        }
    }

    @Test("trailing bytes are refused", arguments: ["keys.jks", "keys.p12", "keys.pem"], [true, false])
    func trailingBytes(name: String, wantsKey: Bool) throws {
        let (bytes, password) = (try Self.bytes(name), name == "keys.jks" && !wantsKey ? nil : "changeit")
        let certificate = try KeyStore(bytes, password: password, wantsKey: wantsKey).certificates[0]
        for tail in [[0], Array("text".utf8), certificate] {
            #expect(throws: TLSError.self) { try KeyStore(bytes + tail, password: password, wantsKey: wantsKey) }
        }
    }

    @Test("every certificate of concatenated files counts, and comments are allowed")
    func concatenation() throws {
        let der = try KeyStore(Self.bytes("keys.pem"), password: nil, wantsKey: false).certificates[0]
        let pem = PEMBlock(label: PEMBlock.certificate, bytes: der).text
        let texts = [
            "subject=a\n\(pem)\nsubject=b\n\(pem)\n# end\n", "\u{FEFF}" + (pem + pem).replacing("\n", with: "\r\n"),
        ]
        for bytes in texts.map({ Array($0.utf8) }) + [der + der + [0x0A]] {
            #expect(try KeyStore(bytes, password: nil, wantsKey: false).certificates == [der, der])
        }
    }

    @Test("a changed byte in a JKS file is detected, and never adds a certificate")
    func changedByte() throws {
        let bytes = try Self.bytes("keys.jks")
        for index in bytes.indices {
            var changed = bytes
            changed[index] ^= 0xFF
            #expect(throws: TLSError.self) { try KeyStore(changed, password: "changeit", wantsKey: false) }
            #expect((try? KeyStore(changed, password: nil, wantsKey: false))?.certificates.count ?? 0 <= 1)
        }
    }

    @Test("an invalid revocation file is not treated as empty")
    func revocations() {
        #expect(throws: TLSError.self) { try TLSKeys.load(TLSSettings(revocationPath: Self.path("keys.jks"))) }
    }

    @Test("the context, and with it the ticket key, is replaced after a day")
    func rotation() throws {
        let contexts = try TLSKeys.load(TLSSettings(keys: .init(Self.path("keys.pem"), password: "changeit"))).value
            .contexts
        let first = contexts.current()
        #expect(contexts.current() === first)
        let tomorrow = MonotonicClock.nanoseconds + TLSContexts.lifetimeNanoseconds + 1
        let second = contexts.current(at: tomorrow)
        #expect(second !== first && contexts.current(at: tomorrow) === second)
    }

    @Test("the loaded value stays while its file is missing or invalid")
    func watching() throws {
        let path = FileManager.default.temporaryDirectory.path + "/watched-\(UUID())"
        try "1".write(toFile: path, atomically: true, encoding: .utf8)
        let files = try WatchedFiles([path]) { files in
            guard let number = Int(String(decoding: files[path] ?? [], as: UTF8.self)) else {
                throw TLSError("no number")
            }
            return number
        }
        let values = try ["x", "2", nil, "3", nil].map { (text: String?) in
            try text?.write(toFile: path, atomically: true, encoding: .utf8)
                ?? FileManager.default.removeItem(atPath: path)
            files.look(logger: Logger(label: "") { _ in SwiftLogNoOpLogHandler() })
            return files.value
        }
        #expect(values == [1, 2, 2, 3, 3])
    }
}
