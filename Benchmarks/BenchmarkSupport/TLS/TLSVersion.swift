/// A version of TLS, with the one cipher that all servers are measured with.
package enum TLSVersion: String, Sendable, CaseIterable {
    case v12 = "1.2"
    case v13 = "1.3"

    var name: String { "TLSv\(rawValue)" }
    var wireNumber: Int32 { self == .v13 ? 0x0304 : 0x0303 }
    var cipher: String { self == .v13 ? "TLS_AES_128_GCM_SHA256" : "TLS_ECDHE_ECDSA_WITH_AES_128_GCM_SHA256" }
}
