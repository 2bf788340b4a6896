//! `[admin]`: the port of the HTTP API and the console.

use std::net::SocketAddr;

use stentor_net::Proxy;

use super::rule::{Flag, Integer, ListenAddress, Optional, Several};
use super::setting::{At, Component, Setting, live, restart};
use super::web::{PROXIES, PublicUrl};

/// The port for administration. It is off if there is no address.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AdminConfig {
    /// The addresses to listen on. All but those of loopback use TLS.
    pub listen: Vec<SocketAddr>,
    /// True if the port has the API.
    pub api: bool,
    /// True if the port has the console.
    pub console: bool,
    /// True if an account with a role needs a second factor to use it.
    pub second_factor_required: bool,
    /// The address by which browsers reach the port, if a proxy or a load balancer is in front of it.
    pub public_url: Option<String>,
    /// The reverse proxies whose `X-Forwarded-For` counts. Without any, those of `[web]` do.
    pub proxies: Vec<Proxy>,
    /// The requests that one token, or one domain, may send to one member.
    pub requests_per_second_max: u64,
}

impl Default for AdminConfig {
    fn default() -> Self {
        Self {
            listen: Vec::new(),
            api: true,
            console: true,
            second_factor_required: false,
            public_url: None,
            proxies: Vec::new(),
            requests_per_second_max: 200,
        }
    }
}

impl Component for AdminConfig {
    const SETTINGS: &'static [Setting<Self>] = &[
        restart(
            "listen",
            &At(|config: &mut Self| &mut config.listen, Several { item: ListenAddress, min: 0, max: 16 }),
        ),
        restart("api", &At(|config: &mut Self| &mut config.api, Flag)),
        restart("console", &At(|config: &mut Self| &mut config.console, Flag)),
        live("second_factor_required", &At(|config: &mut Self| &mut config.second_factor_required, Flag)),
        restart("public_url", &At(|config: &mut Self| &mut config.public_url, Optional(PublicUrl))),
        restart("proxies", &At(|config: &mut Self| &mut config.proxies, PROXIES)),
        live(
            "requests_per_second_max",
            &At(
                |config: &mut Self| &mut config.requests_per_second_max,
                Integer { min: 1, max: 1_000_000, unit: "requests" },
            ),
        ),
    ];
}
