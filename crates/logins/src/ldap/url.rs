//! The address of a directory server.

use std::fmt;
use std::net::IpAddr;

use url::{Host, Position, Url};

/// `ldap://HOST:PORT` or `ldaps://HOST:PORT`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LdapUrl {
    /// True for `ldaps`: TLS from the first byte.
    pub(super) has_tls: bool,
    /// A name or an IP address, without brackets.
    pub(super) host: String,
    pub(super) port: u16,
}

impl LdapUrl {
    /// `None` if the text has anything but a scheme, a host and a port.
    pub fn parse(text: &str) -> Option<Self> {
        let text = text.trim_suffix('/');
        // The port may have a plus sign.
        let text = text.replacen(":+", ":", 1);
        // The parser would silently drop an empty user name, an empty port and white space.
        if text.contains('@') || text.ends_with(':') || !text.bytes().all(|byte| byte.is_ascii_graphic()) {
            return None;
        }
        let has_tls = text.starts_with("ldaps://");
        if !has_tls && !text.starts_with("ldap://") {
            return None;
        }
        let url = Url::parse(&text).ok()?;
        let usual_port = if has_tls { 636 } else { 389 };
        let port = url.port().unwrap_or(usual_port);
        if port == 0 || !url[Position::AfterPort..].is_empty() {
            return None;
        }
        let is_name = |byte: u8| byte.is_ascii_alphanumeric() || b".-_".contains(&byte);
        let host = match url.host()? {
            Host::Ipv6(address) => address.to_string(),
            Host::Domain(name) if name.len() <= 253 && name.bytes().all(is_name) => name.to_ascii_lowercase(),
            _ => return None,
        };
        Some(Self { has_tls, host, port })
    }

    /// True if it names this machine.
    pub(super) fn is_loopback(&self) -> bool {
        self.host == "localhost" || self.host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
    }

    /// True if connections to it use TLS.
    pub fn is_encrypted(&self, starttls: StartTlsPolicy) -> bool {
        self.has_tls
            || starttls == StartTlsPolicy::Always
            || starttls == StartTlsPolicy::Auto && !self.is_loopback()
    }
}

impl fmt::Display for LdapUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let scheme = if self.has_tls { "ldaps" } else { "ldap" };
        let Self { host, port, .. } = self;
        match host.contains(':') {
            true => write!(f, "{scheme}://[{host}]:{port}"),
            false => write!(f, "{scheme}://{host}:{port}"),
        }
    }
}

/// When a connection to an `ldap://` server switches to TLS (RFC 4511 4.14). If that fails, the connection ends.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum StartTlsPolicy {
    /// Unless the server is on this machine.
    #[default]
    Auto,
    /// Also on this machine.
    Always,
    /// Never, so passwords cross the network in clear text.
    Never,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_loopback_is_unencrypted_by_default() {
        for (text, shown, is_encrypted) in [
            ("ldaps://DC.example.org", "ldaps://dc.example.org:636", true),
            ("ldap://dc.example.org/", "ldap://dc.example.org:389", true),
            ("ldap://localhost.example.org", "ldap://localhost.example.org:389", true),
            ("ldap://192.0.2.7:3268", "ldap://192.0.2.7:3268", true),
            ("ldaps://127.0.0.1", "ldaps://127.0.0.1:636", true),
            ("ldap://127.0.0.1", "ldap://127.0.0.1:389", false),
            ("ldap://localhost:1", "ldap://localhost:1", false),
            ("ldap://[::1]", "ldap://[::1]:389", false),
        ] {
            let url = LdapUrl::parse(text).unwrap();
            assert_eq!((&*url.to_string(), url.is_encrypted(StartTlsPolicy::Auto)), (shown, is_encrypted));
            assert!(url.is_encrypted(StartTlsPolicy::Always));
            assert_eq!(url.is_encrypted(StartTlsPolicy::Never), text.starts_with("ldaps"));
        }
    }

    #[test]
    fn anything_but_a_server_is_refused() {
        for text in
            "dc|ldap://|ldapi://x|ldap://a:0|ldap://a:x|ldap://a/dc=b|ldap://u:p@a|ldap://[a]".split('|')
        {
            assert_eq!(LdapUrl::parse(text), None, "{text}");
        }
    }
}
