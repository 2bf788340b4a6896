//! The addresses of trusted reverse proxies and load balancers.

use ipnet::IpNet;
use std::fmt;
use std::net::{IpAddr, SocketAddr};

/// The address of a proxy, or a network in which it has a changing one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TrustedProxy(IpNet);

impl TrustedProxy {
    /// Parses an IPv4 or IPv6 address or network, such as `192.0.2.7` or `192.0.2.0/24`.
    pub fn parse(text: &str) -> Option<Self> {
        let single = text.parse::<IpAddr>().map(|address| address.to_canonical().into());
        single.ok().or_else(|| text.parse().ok()).map(Self)
    }

    /// True if the address belongs to one of these proxies.
    pub(crate) fn is_trusted(proxies: &[Self], address: IpAddr) -> bool {
        proxies.iter().any(|proxy| proxy.0.contains(&address.to_canonical()))
    }

    /// The client's address. Normally that is `peer`. If `peer` is one of the proxies, it is the last address in
    /// `forwarded`, the values of `X-Forwarded-For`, that does not belong to a proxy.
    pub fn client_address<'a>(
        proxies: &[Self],
        peer: IpAddr,
        forwarded: impl Iterator<Item = &'a [u8]>,
    ) -> IpAddr {
        if !Self::is_trusted(proxies, peer) {
            return peer;
        }
        let entries: Vec<_> = forwarded.flat_map(|value| value.split(|byte| *byte == b',')).collect();
        for address in entries.into_iter().rev().map(|entry| str::from_utf8(entry).unwrap_or_default().trim())
        {
            // Some load balancers add the client's port.
            match address.parse().or_else(|_| address.parse().map(|address: SocketAddr| address.ip())) {
                Ok(address) if Self::is_trusted(proxies, address) => {}
                Ok(address) => return address.to_canonical(),
                Err(_) => break,
            }
        }
        peer
    }
}

impl fmt::Display for TrustedProxy {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let is_single = self.0.prefix_len() == self.0.max_prefix_len();
        if is_single { self.0.addr().fmt(f) } else { self.0.fmt(f) }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn proxy_is_an_address_or_a_network() {
        let check = |text: &str, inside: &str, outside: &str| {
            let proxy = TrustedProxy::parse(text).expect("a proxy");
            let has =
                |address: &str| TrustedProxy::is_trusted(&[proxy], address.parse().expect("an address"));
            assert_eq!((proxy.to_string().as_str(), has(inside), has(outside)), (text, true, false));
        };
        check("127.0.0.1", "::ffff:127.0.0.1", "127.0.0.2");
        check("172.16.0.0/12", "172.31.0.9", "172.32.0.1");
        check("2001:db8::/32", "2001:db8:7::1", "2001:db9::1");
        for wrong in ["", "proxy", "10.0.0.0/33", "10.0.0.0/"] {
            assert_eq!(TrustedProxy::parse(wrong), None, "{wrong}");
        }
    }
}
