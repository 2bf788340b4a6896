//! The STUN and TURN servers for calls (XEP-0215), and their temporary passwords.

use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use hmac::{Hmac, KeyInit, Mac};
use sha1::Sha1;
use std::fmt;

/// A server for calls.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct IceServer {
    /// `stun`, `stuns`, `turn` or `turns`.
    pub kind: Box<str>,
    /// Its name or IP address.
    pub host: Box<str>,
    /// Its port.
    pub port: u16,
    /// `udp` or `tcp`.
    pub transport: Box<str>,
}

/// The servers for calls.
#[derive(Clone, Default)]
pub struct IceServers {
    /// The servers that clients get.
    pub servers: Vec<IceServer>,
    /// The secret that TURN servers share with this one (coturn's `static-auth-secret`). Without it, they need no
    /// password.
    pub secret: Option<Box<[u8]>>,
}

impl fmt::Debug for IceServers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("CallServers").field(&self.servers).finish()
    }
}

impl IceServers {
    /// Returns a username and a password for the TURN servers, if there is a secret. `expires` is in Unix seconds.
    ///
    /// The username has the time at which it expires, and the password is its signature. coturn calls this the TURN
    /// REST API. The username also has a hash of the account. So a TURN server can count by users, but the other side
    /// of a call, which may see the name, does not learn the account.
    pub fn credentials(&self, account: &str, expires: u64) -> Option<(String, String)> {
        let secret = self.secret.as_deref()?;
        let mut hidden = data_encoding::HEXLOWER.encode(&sign(secret, account));
        hidden.truncate(16);
        let name = format!("{expires}:{hidden}");
        let password = STANDARD.encode(sign(secret, &name));
        Some((name, password))
    }
}

impl IceServer {
    /// True for a TURN server, which takes credentials. A STUN server takes none.
    pub fn has_passwords(&self) -> bool {
        self.kind.starts_with("turn")
    }
}

fn sign(secret: &[u8], text: &str) -> [u8; 20] {
    let mut mac = Hmac::<Sha1>::new_from_slice(secret).expect("HMAC takes keys of any length");
    mac.update(text.as_bytes());
    mac.finalize().into_bytes().into()
}
