internal import Login

/// A SASL mechanism and its credentials, for ``ZooKeeperClient/Options/sasl``. ACLs name the resulting identity with
/// the scheme `sasl`. SASL does not encrypt the connection; use TLS for that.
public struct SASLCredentials: Sendable {
    let makeClient: @Sendable (_ host: String) -> any SASLClient

    /// DIGEST-MD5, for a user in the server's JAAS file.
    public static func digestMD5(user: String, password: String) -> SASLCredentials {
        SASLCredentials { _ in DigestMD5Client(user: user, password: password) }
    }

    /// Kerberos (GSSAPI), with the tickets of the default credential cache, or with the keytab that the environment
    /// variable `KRB5_CLIENT_KTNAME` names. It needs MIT's `libgssapi_krb5` at run time.
    ///
    /// - Parameter serverPrincipal: the principal of the servers, in which `_HOST` stands for each server's host in the
    ///   connect string.
    public static func kerberos(serverPrincipal: String = "zookeeper/_HOST") -> SASLCredentials {
        SASLCredentials { KerberosClient(server: serverPrincipal.replacing("_HOST", with: $0)) }
    }
}
