//! `[admin]`: the port of the HTTP API and the console.

use std::net::SocketAddr;

use stentor_net::TrustedProxy;

use super::rule::{BoolRule, IntegerRule, ListSettingRule, ListenAddressRule, OptionalRule};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, live, restart};
use super::web::{PROXIES, PublicUrlRule};

/// The port for administration. It is off if there is no address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminConfig {
    /// The addresses to listen on. All except loopback addresses use TLS.
    pub listen: Vec<SocketAddr>,
    /// True if the port serves the API.
    pub api: bool,
    /// True if the port serves the console.
    pub console: bool,
    /// True if an account needs two-factor authentication (2FA) to use its role.
    pub second_factor_required: bool,
    /// The days for which a deletion in the console, on the account page or in an app can be undone. Zero erases
    /// at once.
    pub undo_delete_days: u64,
    /// The URL that browsers use, if a proxy or a load balancer is in front of the port.
    pub public_url: Option<String>,
    /// The reverse proxies whose `X-Forwarded-For` header is trusted. An empty list means the proxies of `[web]`.
    pub proxies: Vec<TrustedProxy>,
    /// The rate limit per token, and per domain, on each cluster member.
    pub requests_per_second_max: u64,
}

impl Default for AdminConfig {
    fn default() -> Self {
        Self {
            listen: Vec::new(),
            api: true,
            console: true,
            second_factor_required: false,
            undo_delete_days: 30,
            public_url: None,
            proxies: Vec::new(),
            requests_per_second_max: 200,
        }
    }
}

impl ConfigSection for AdminConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        restart(
            "listen",
            &FieldBinding(
                |config: &mut Self| &mut config.listen,
                ListSettingRule { item: ListenAddressRule, min: 0, max: 16 },
            ),
        ),
        restart("api", &FieldBinding(|config: &mut Self| &mut config.api, BoolRule)),
        restart("console", &FieldBinding(|config: &mut Self| &mut config.console, BoolRule)),
        live(
            "second_factor_required",
            &FieldBinding(|config: &mut Self| &mut config.second_factor_required, BoolRule),
        ),
        live(
            "undo_delete_days",
            &FieldBinding(
                |config: &mut Self| &mut config.undo_delete_days,
                IntegerRule { min: 0, max: 3_650, unit: "days" },
            ),
        ),
        restart(
            "public_url",
            &FieldBinding(|config: &mut Self| &mut config.public_url, OptionalRule(PublicUrlRule)),
        ),
        restart("proxies", &FieldBinding(|config: &mut Self| &mut config.proxies, PROXIES)),
        live(
            "requests_per_second_max",
            &FieldBinding(
                |config: &mut Self| &mut config.requests_per_second_max,
                IntegerRule { min: 1, max: 1_000_000, unit: "requests" },
            ),
        ),
    ];
}
