//! `[bytestreams]`: the proxy for file transfers between clients (XEP-0065).

use std::net::SocketAddr;

use super::rule::{
    HostPortRule, IntegerRule, ListSettingRule, ListenAddressRule, OptionalRule, split_host_port,
};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, restart};

/// The proxy. It is off if there is no address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BytestreamsConfig {
    /// The addresses to listen on.
    pub listen: Vec<SocketAddr>,
    /// The host, with an optional port, at which clients reach this server. `None` means the account's domain.
    pub public_address: Option<String>,
    /// The rate limit per transfer.
    pub bytes_per_second_max: u64,
    /// The maximum number of concurrent transfers per account.
    pub transfers_per_account_max: u64,
}

impl Default for BytestreamsConfig {
    fn default() -> Self {
        Self {
            listen: Vec::new(),
            public_address: None,
            bytes_per_second_max: 10 << 20,
            transfers_per_account_max: 8,
        }
    }
}

const LISTEN: ListSettingRule<ListenAddressRule> =
    ListSettingRule { item: ListenAddressRule, min: 0, max: 16 };
const SPEED: IntegerRule = IntegerRule { min: 1 << 10, max: 1 << 34, unit: "bytes" };
const TRANSFERS: IntegerRule = IntegerRule { min: 1, max: 1_000, unit: "transfers" };

impl ConfigSection for BytestreamsConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart("listen", &FieldBinding(|config: &mut Self| &mut config.listen, LISTEN)),
        restart(
            "public_address",
            &FieldBinding(|config: &mut Self| &mut config.public_address, OptionalRule(HostPortRule)),
        ),
        restart(
            "bytes_per_second_max",
            &FieldBinding(|config: &mut Self| &mut config.bytes_per_second_max, SPEED),
        ),
        restart(
            "transfers_per_account_max",
            &FieldBinding(|config: &mut Self| &mut config.transfers_per_account_max, TRANSFERS),
        ),
    ];
}

impl BytestreamsConfig {
    /// The host and the port that `public_address` names. An IPv6 address has no brackets.
    pub fn public(&self) -> (Option<&str>, Option<u16>) {
        let (host, port) = self.public_address.as_deref().and_then(split_host_port).unzip();
        (host.map(|host| host.trim_matches(['[', ']'])), port.flatten().map(Into::into))
    }
}
