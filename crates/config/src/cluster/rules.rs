//! The rules of settings that only members have.

use std::net::SocketAddr;

use crate::setting::{ConfigReader, ValueRule};
use crate::tree::ConfigNode;

/// A name that can be one label of a DNS name (RFC 1035 2.3.1, RFC 1123 2.1), in lower case.
pub(super) struct DnsLabelRule;

impl ValueRule<String> for DnsLabelRule {
    fn allowed(&self) -> String {
        "1 to 63 lower-case letters, digits and -, with no - at either end".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<String> {
        let text = reader.expect_text(node, || self.allowed())?;
        if !is_label(text) {
            reader.report(&node.location, format!("is {text:?}"), self.allowed());
            return None;
        }
        Some(text.to_owned())
    }

    fn format_value(&self, value: &String) -> String {
        value.clone()
    }
}

/// True if `text` is a [`DnsLabelRule`].
pub fn is_label(text: &str) -> bool {
    (1..=63).contains(&text.len())
        && text.bytes().all(|byte| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'-'))
        && !text.starts_with('-')
        && !text.ends_with('-')
}

/// An address for datagrams. Its ports are separate from those of [`super::ListenAddressRule`].
pub(super) struct UdpAddressRule;

impl ValueRule<SocketAddr> for UdpAddressRule {
    fn allowed(&self) -> String {
        "an address with a port, such as \"10.0.0.1:5281\" or \"[fd00::1]:5281\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<SocketAddr> {
        address(node, reader, &self.allowed(), |_| true)
    }

    fn format_value(&self, value: &SocketAddr) -> String {
        value.to_string()
    }
}

/// An address at which other members find this one.
pub(super) struct AdvertisedAddressRule;

impl ValueRule<SocketAddr> for AdvertisedAddressRule {
    fn allowed(&self) -> String {
        "an address and port that other cluster members can reach, such as \"10.0.0.1:5280\"".to_owned()
    }

    fn read(&self, node: &ConfigNode, reader: &mut ConfigReader) -> Option<SocketAddr> {
        address(node, reader, &self.allowed(), |address| {
            address.port() != 0 && !address.ip().is_unspecified()
        })
    }

    fn format_value(&self, value: &SocketAddr) -> String {
        value.to_string()
    }
}

fn address(
    node: &ConfigNode,
    reader: &mut ConfigReader,
    allowed: &str,
    is_valid: impl Fn(&SocketAddr) -> bool,
) -> Option<SocketAddr> {
    let text = reader.expect_text(node, || allowed.to_owned())?;
    let address = text.parse::<SocketAddr>().ok().filter(is_valid);
    if address.is_none() {
        reader.report(&node.location, format!("is {text:?}"), allowed.to_owned());
    }
    address
}
