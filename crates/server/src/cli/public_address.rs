//! The value of `stentor setup --public-ip`.

use std::fmt;
use std::net::IpAddr;
use std::str::FromStr;

/// The address at which the internet reaches a machine behind NAT.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PublicAddress {
    /// An address that does not change.
    Fixed(IpAddr),
    /// A name in dynamic DNS, in ASCII. coturn looks it up whenever it starts.
    Name(String),
}

impl FromStr for PublicAddress {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        if let Ok(address) = text.parse() {
            return Ok(Self::Fixed(address));
        }
        let is_label = |label: &str| {
            !label.is_empty() && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')
        };
        match url::Host::parse(text) {
            Ok(url::Host::Domain(name)) if name.contains('.') && name.split('.').all(is_label) => {
                Ok(Self::Name(name))
            }
            _ => Err("write an IP address, or a DNS name such as home.example.org"),
        }
    }
}

impl fmt::Display for PublicAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Fixed(address) => address.fmt(f),
            Self::Name(name) => name.fmt(f),
        }
    }
}
