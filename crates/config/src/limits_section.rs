//! `[limits]`: what one peer or account may use.

use stentor_entity_core::{NodeLimits, UserLimits};
use stentor_net::{AddressLimits, SessionLimits};
use stentor_xmpp::BareJid;

use super::limits::UNLIMITED_MAX;
use super::rule::{AccountRule, IntegerRule, ListSettingRule};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, live};

/// Limits. Changed limits of a stream apply to streams that begin later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitsConfig {
    /// The maximum size of a stanza from an authenticated client.
    pub stanza_bytes_max: u64,
    /// The maximum size of an XML element before authentication.
    pub unauthenticated_bytes_max: u64,
    /// The maximum number of elements inside one XML element before authentication.
    pub unauthenticated_elements_max: u64,
    /// The maximum nesting depth of XML elements.
    pub depth_max: u64,
    /// The maximum number of attributes on one XML element.
    pub attributes_max: u64,
    /// The maximum number of namespace declarations on one XML element.
    pub namespaces_max: u64,
    /// The sustained rate limit per client. The server throttles a faster client, and refuses nothing.
    pub bytes_per_second: u64,
    /// The burst size: how much a client can send at once before `bytes_per_second` applies.
    pub burst_bytes: u64,
    /// The accounts that are exempt from `bytes_per_second` and `items_per_minute_max`.
    pub unlimited: Vec<BareJid>,
    /// The maximum number of concurrent streams. Zero derives the limit from the machine's memory and its limit on open
    /// files.
    pub streams_max: u64,
    /// The maximum number of unauthenticated connections per IP address. For IPv6, a /64 network counts as one address.
    pub unauthenticated_per_address_max: u64,
    /// The maximum number of connections per minute from one IP address that end without authentication. The server
    /// refuses further connections from the address.
    pub fruitless_per_minute_max: u64,
    /// The timeout for the TLS handshake.
    pub handshake_seconds_max: u64,
    /// The timeout for the whole login, from the start of the connection until a resource is bound.
    pub login_seconds_max: u64,
    /// The idle time after which the server pings a client, to detect a dead connection.
    pub idle_seconds: u64,
    /// The timeout for a client's response to the idle ping.
    pub answer_seconds_max: u64,
    /// The maximum number of connected resources per account.
    pub resources_max: u64,
    /// The maximum number of contacts per roster.
    pub roster_contacts_max: u64,
    /// The maximum number of offline messages per account.
    pub offline_messages_max: u64,
    /// The maximum total size of an account's offline messages.
    pub offline_bytes_max: u64,
    /// The maximum number of nodes that an account can create on a PubSub service.
    pub nodes_per_account_max: u64,
    /// The maximum number of items per minute that an account can publish to one node of a PubSub service.
    pub items_per_minute_max: u64,
    /// The maximum number of registrations per hour from one IP address, on hosts that allow registration.
    pub registrations_per_hour_max: u64,
}

impl Default for LimitsConfig {
    /// The defaults of users, addresses and sessions.
    fn default() -> Self {
        let user = UserLimits::default();
        let address = AddressLimits::default();
        let session = SessionLimits::default();
        let nodes = NodeLimits::default();
        let (bytes_per_second, burst_bytes) = session.rate.unwrap_or_default();
        Self {
            stanza_bytes_max: 256 << 10,
            unauthenticated_bytes_max: 8 << 10,
            unauthenticated_elements_max: 32,
            depth_max: 64,
            attributes_max: 64,
            namespaces_max: 16,
            bytes_per_second: bytes_per_second.into(),
            burst_bytes: burst_bytes.into(),
            unlimited: session.unlimited,
            streams_max: 0,
            unauthenticated_per_address_max: address.unauthenticated_max as u64,
            fruitless_per_minute_max: address.fruitless_per_minute_max.into(),
            handshake_seconds_max: session.handshake_timeout.as_secs(),
            login_seconds_max: session.login_timeout.as_secs(),
            idle_seconds: session.idle_timeout.as_secs(),
            answer_seconds_max: session.response_timeout.as_secs(),
            resources_max: user.resources_max as u64,
            roster_contacts_max: user.roster_items_max as u64,
            offline_messages_max: user.offline_messages_max as u64,
            offline_bytes_max: user.offline_bytes_max as u64,
            nodes_per_account_max: nodes.nodes_per_account_max.into(),
            items_per_minute_max: nodes.items_per_minute_max.into(),
            registrations_per_hour_max: address.registrations_per_hour_max.into(),
        }
    }
}

const fn between(min: u64, max: u64, unit: &'static str) -> IntegerRule {
    IntegerRule { min, max, unit }
}

impl ConfigSection for LimitsConfig {
    const SETTINGS: &'static [SettingSpec<Self>] = &[
        // RFC 6120 13.12: no less than 10000 bytes.
        live(
            "stanza_bytes_max",
            &FieldBinding(
                |config: &mut Self| &mut config.stanza_bytes_max,
                between(10_000, 16 << 20, "bytes"),
            ),
        ),
        live(
            "unauthenticated_bytes_max",
            &FieldBinding(
                |config: &mut Self| &mut config.unauthenticated_bytes_max,
                between(4 << 10, 64 << 10, "bytes"),
            ),
        ),
        live(
            "unauthenticated_elements_max",
            &FieldBinding(
                |config: &mut Self| &mut config.unauthenticated_elements_max,
                between(8, 256, "elements"),
            ),
        ),
        live(
            "depth_max",
            &FieldBinding(|config: &mut Self| &mut config.depth_max, between(16, 128, "elements")),
        ),
        live(
            "attributes_max",
            &FieldBinding(|config: &mut Self| &mut config.attributes_max, between(16, 256, "attributes")),
        ),
        live(
            "namespaces_max",
            &FieldBinding(|config: &mut Self| &mut config.namespaces_max, between(4, 64, "declarations")),
        ),
        live(
            "bytes_per_second",
            &FieldBinding(|config: &mut Self| &mut config.bytes_per_second, between(1_000, 1 << 30, "bytes")),
        ),
        live(
            "burst_bytes",
            &FieldBinding(|config: &mut Self| &mut config.burst_bytes, between(10_000, 1 << 30, "bytes")),
        ),
        live(
            "unlimited",
            &FieldBinding(
                |config: &mut Self| &mut config.unlimited,
                ListSettingRule { item: AccountRule, min: 0, max: UNLIMITED_MAX },
            ),
        ),
        live(
            "streams_max",
            &FieldBinding(|config: &mut Self| &mut config.streams_max, between(0, 10_000_000, "streams")),
        ),
        live(
            "unauthenticated_per_address_max",
            &FieldBinding(
                |config: &mut Self| &mut config.unauthenticated_per_address_max,
                between(1, 100_000, "connections"),
            ),
        ),
        live(
            "fruitless_per_minute_max",
            &FieldBinding(
                |config: &mut Self| &mut config.fruitless_per_minute_max,
                between(10, 1_000_000, "connections"),
            ),
        ),
        live(
            "handshake_seconds_max",
            &FieldBinding(|config: &mut Self| &mut config.handshake_seconds_max, between(1, 120, "seconds")),
        ),
        live(
            "login_seconds_max",
            &FieldBinding(|config: &mut Self| &mut config.login_seconds_max, between(5, 600, "seconds")),
        ),
        live(
            "idle_seconds",
            &FieldBinding(|config: &mut Self| &mut config.idle_seconds, between(5, 86_400, "seconds")),
        ),
        live(
            "answer_seconds_max",
            &FieldBinding(|config: &mut Self| &mut config.answer_seconds_max, between(1, 600, "seconds")),
        ),
        live(
            "resources_max",
            &FieldBinding(|config: &mut Self| &mut config.resources_max, between(1, 1_000, "resources")),
        ),
        live(
            "roster_contacts_max",
            &FieldBinding(
                |config: &mut Self| &mut config.roster_contacts_max,
                between(1, 100_000, "contacts"),
            ),
        ),
        live(
            "offline_messages_max",
            &FieldBinding(
                |config: &mut Self| &mut config.offline_messages_max,
                between(0, 1_000_000, "messages"),
            ),
        ),
        live(
            "offline_bytes_max",
            &FieldBinding(|config: &mut Self| &mut config.offline_bytes_max, between(0, 1 << 30, "bytes")),
        ),
        live(
            "nodes_per_account_max",
            &FieldBinding(
                |config: &mut Self| &mut config.nodes_per_account_max,
                between(0, 100_000, "nodes"),
            ),
        ),
        live(
            "items_per_minute_max",
            &FieldBinding(
                |config: &mut Self| &mut config.items_per_minute_max,
                between(1, 10_000_000, "items"),
            ),
        ),
        live(
            "registrations_per_hour_max",
            &FieldBinding(
                |config: &mut Self| &mut config.registrations_per_hour_max,
                between(1, 10_000, "registrations"),
            ),
        ),
    ];
}
