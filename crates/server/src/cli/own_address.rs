//! Finds the address of this machine's network interface.

use std::fs;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, UdpSocket};

/// An address that is reserved for documentation (RFC 5737), so that only a default route leads to it.
const DISTANT_IPV4: Ipv4Addr = Ipv4Addr::new(203, 0, 113, 1);
/// An address that is reserved for documentation (RFC 3849).
const DISTANT_IPV6: Ipv6Addr = Ipv6Addr::new(0x2001, 0xdb8, 0xffff, 0, 0, 0, 0, 1);

/// The address from which this machine reaches the internet by IPv4. Without a default route, it is the lowest address
/// that is no loopback address.
pub(super) fn own_ipv4() -> Option<IpAddr> {
    source_address(Ipv4Addr::UNSPECIFIED.into(), DISTANT_IPV4.into())
        .or_else(|| first_local_address(&fs::read_to_string("/proc/net/fib_trie").ok()?))
}

/// The address from which this machine reaches the internet by IPv6.
pub(super) fn own_ipv6() -> Option<IpAddr> {
    source_address(Ipv6Addr::UNSPECIFIED.into(), DISTANT_IPV6.into())
}

/// Connecting a UDP socket only chooses a route. It sends nothing.
fn source_address(unspecified: IpAddr, destination: IpAddr) -> Option<IpAddr> {
    let socket = UdpSocket::bind((unspecified, 0)).ok()?;
    socket.connect((destination, 9)).ok()?;
    Some(socket.local_addr().ok()?.ip())
}

/// Linux lists each destination of its routing tables on a line, and the routes to it on the lines below.
fn first_local_address(routes: &str) -> Option<IpAddr> {
    let mut destination: Option<IpAddr> = None;
    for line in routes.lines().map(str::trim) {
        if let Some(address) = line.strip_prefix("|-- ") {
            destination = address.parse().ok();
        } else if line == "/32 host LOCAL" && destination.is_some_and(|address| !address.is_loopback()) {
            return destination;
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_an_address_of_an_interface_is_taken_from_the_routing_table() {
        let loopback = "Local:\n  +-- 0.0.0.0/0 2 0 2\n     |-- 127.0.0.1\n        /32 host LOCAL\n";
        let network = "     |-- 192.168.1.0\n        /24 link UNICAST\n";
        let own = "     |-- 192.168.1.5\n        /32 host LOCAL\n";
        assert_eq!(first_local_address(&[loopback, network].concat()), None);
        assert_eq!(first_local_address(&[loopback, network, own].concat()), "192.168.1.5".parse().ok());
    }
}
