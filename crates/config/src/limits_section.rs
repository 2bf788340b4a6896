//! `[limits]`: what one peer or account may use.

use stentor_entities::{NodeLimits, UserLimits};
use stentor_net::{AddressLimits, SessionLimits};
use stentor_xmpp::BareJid;

use super::limits::UNLIMITED_MAX;
use super::rule::{AccountRule, IntegerRule, ListRule};
use super::setting::{ConfigSection, FieldBinding, SettingSpec, live};

/// Limits. Changed limits of a stream apply to streams that begin later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LimitsConfig {
    /// Bytes of a stanza from a client that has authenticated.
    pub stanza_bytes_max: u64,
    /// Bytes of an element before authentication.
    pub unauthenticated_bytes_max: u64,
    /// Elements inside an element before authentication.
    pub unauthenticated_elements_max: u64,
    /// Elements inside each other.
    pub depth_max: u64,
    /// Attributes of one element.
    pub attributes_max: u64,
    /// Namespace declarations of one element.
    pub namespaces_max: u64,
    /// Bytes per second that a client may send over a longer time. Further bytes are delayed, not refused.
    pub bytes_per_second: u64,
    /// Bytes that a client may send at once, before that rate applies.
    pub burst_bytes: u64,
    /// The accounts to which neither that rate nor `items_per_minute_max` applies.
    pub unlimited: Vec<BareJid>,
    /// Streams at the same time. Zero: as many as the machine's memory and its limit for open files allow.
    pub streams_max: u64,
    /// Connections from one address (IPv6: one /64) that have not authenticated.
    pub unauthenticated_per_address_max: u64,
    /// Connections from one address in a minute that end without authentication. After that, further ones are
    /// refused.
    pub fruitless_per_minute_max: u64,
    /// Seconds for the TLS handshake.
    pub handshake_seconds_max: u64,
    /// Seconds from the connection to a bound resource.
    pub login_seconds_max: u64,
    /// Seconds without a byte after which the server checks whether a client is still there.
    pub idle_seconds: u64,
    /// Seconds that a client has to respond to the idle check.
    pub answer_seconds_max: u64,
    /// Resources of one account at a time.
    pub resources_max: u64,
    /// Contacts on one roster.
    pub roster_contacts_max: u64,
    /// Messages kept for an account whose user is offline.
    pub offline_messages_max: u64,
    /// Bytes of the offline messages of one account.
    pub offline_bytes_max: u64,
    /// Nodes that one account may create at a publish-subscribe service.
    pub nodes_per_account_max: u64,
    /// Items that one account may publish at one node of a publish-subscribe service in a minute.
    pub items_per_minute_max: u64,
    /// Registrations from one address in an hour, where a host allows them.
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
                ListRule { item: AccountRule, min: 0, max: UNLIMITED_MAX },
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
