//! The addresses and the settings of the servers.

use std::io;
use std::net::SocketAddr;

use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{ECDSA_P256_SHA256_FIXED_SIGNING, EcdsaKeyPair};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;

use super::database::{HOSTS_MAX, PASSWORD_FILE};
use super::sockets::PortAllocator;

pub(super) const DOMAIN: &str = "chaos.test";
pub(super) const OTHER_DOMAIN: &str = "other.test";
pub(super) const COMPONENT: &str = "bot.chaos.test";
pub(super) const COMPONENT_SECRET_FILE: &str = "component.secret";
pub(super) const WEBHOOK_SECRET_FILE: &str = "webhook.secret";
/// Several threads in each member, also on a small machine. Older programs do not know the setting.
pub(super) const THREADS: &str = "[runtime]\nthreads = 3\n";

/// The addresses of one server, and of the proxies in front of it.
pub(super) struct ServerAddresses {
    pub(super) clients: SocketAddr,
    pub(super) web: SocketAddr,
    pub(super) http: SocketAddr,
    pub(super) federation: SocketAddr,
    pub(super) components: SocketAddr,
    pub(super) link: SocketAddr,
    pub(super) gossip: SocketAddr,
    /// The proxy for its links and its gossip.
    pub(super) advertised: SocketAddr,
    /// The proxies through which it reaches the hosts of the database.
    pub(super) database: [SocketAddr; HOSTS_MAX],
}

impl ServerAddresses {
    pub(super) fn new(port_allocator: &mut PortAllocator) -> io::Result<Self> {
        Ok(Self {
            clients: port_allocator.allocate()?,
            web: port_allocator.allocate()?,
            http: port_allocator.allocate()?,
            federation: port_allocator.allocate()?,
            components: port_allocator.allocate()?,
            link: port_allocator.allocate()?,
            gossip: port_allocator.allocate()?,
            advertised: port_allocator.allocate()?,
            database: [port_allocator.allocate()?, port_allocator.allocate()?, port_allocator.allocate()?],
        })
    }
}

/// The settings of a single server. `peer` is the other domain, and the proxy that leads to it. Only limits differ
/// from the defaults, because all clients come from one address, and write faster than people.
pub(super) fn server(name: &str, domain: &str, at: &ServerAddresses, peer: (&str, SocketAddr)) -> String {
    let ServerAddresses { clients, web, http, federation, .. } = at;
    let (peer, proxy) = peer;
    format!(
        r#"data = "{name}"

[[host]]
domain = "{domain}"

[listen]
c2s = []
c2s_tls = ["{clients}"]

[web]
listen = ["{web}"]

[http]
listen = ["{http}"]

[federation]
listen = ["{federation}"]
listen_tls = []
proof = "either"
servers = {{ "{peer}" = "{proxy}", "rooms.{peer}" = "{proxy}", "pubsub.{peer}" = "{proxy}" }}

[limits]
unauthenticated_per_address_max = 10_000
fruitless_per_minute_max = 100_000
bytes_per_second = 1_000_000
burst_bytes = 1_000_000

[log]
format = "json"

"#
    )
}

/// The additional settings of a server under test. Without a database URL, it is a single server.
pub(super) fn member(name: &str, at: &ServerAddresses, engine: &str, url: Option<String>) -> String {
    let ServerAddresses { components, link, gossip, advertised, .. } = at;
    let common = format!(
        r#"[components]
listen = ["{components}"]
secrets = {{ "{COMPONENT}" = "{COMPONENT_SECRET_FILE}" }}

[store]
engine = "{engine}"
"#
    );
    // Commands must find the socket also if the data is on a disk that only the server sees.
    let Some(url) = url else { return format!("{common}\n[control]\nsocket = \"../{name}.sock\"\n\n") };
    format!(
        r#"{common}url = "{url}"
password_file = "{PASSWORD_FILE}"
tls = "off"

[cluster]
id = "chaos"
name = "{name}"
link = "{link}"
gossip = "{gossip}"
advertise_link = "{advertised}"
advertise_gossip = "{advertised}"
authority = "keys/authority.crt"
certificate = "keys/{name}.crt"
key = "keys/{name}.key"
gossip_keys = "keys/gossip.keys"

"#
    )
}

/// The webhook of the cluster. The text of an event names its message.
pub(super) fn webhook(receiver: SocketAddr) -> String {
    format!(
        r#"[[webhook]]
name = "chaos"
url = "http://{receiver}/"
secret_file = "{WEBHOOK_SECRET_FILE}"
events = ["message.sent", "message.received", "message.offline", "room.message", "item.published"]
text = true

"#
    )
}

/// The script of the cluster.
pub(super) fn script(receiver: SocketAddr) -> String {
    format!(
        "[[script]]\nname = \"chaos\"\nfile = \"chaos.luau\"\nservices = {{ chaos = \"http://{receiver}/\" }}\n\n"
    )
}

/// The cluster's app for push notifications. Each notification counts the unread messages.
pub(super) const PUSH_APP: &str = r#"[[push_app]]
name = "chaos"
service = "webpush"
key_file = "push.key"
contact = "mailto:admin@chaos.test"
content = true
private_addresses = true

"#;

/// Generates a key for the push app, in PEM.
pub(super) fn push_key() -> Result<String, String> {
    let key = EcdsaKeyPair::generate_pkcs8(&ECDSA_P256_SHA256_FIXED_SIGNING, &SystemRandom::new());
    let key = STANDARD.encode(key.map_err(|_| "cannot make a key for push")?);
    Ok(format!("-----BEGIN PRIVATE KEY-----\n{key}\n-----END PRIVATE KEY-----\n"))
}
