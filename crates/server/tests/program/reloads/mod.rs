//! Each live setting is changed in a running server, and a client, another server or the operator sees the effect.
//!
//! A row has a setting, another value for it, and a function that looks for the effect. The function must not find it
//! before the reload, and must find it after. Both times the server is the same, and so are the users that it has
//! loaded.

mod federation;
mod hosts;
mod limits;
mod timeouts;

use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::panic::{AssertUnwindSafe, catch_unwind};

use socket2::{Domain, Socket, Type};
use stentor_config::{Config, ReloadMode};

use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::TestClient;

/// A setting, its new value, and the function that looks for the effect.
type ReloadCase = (&'static str, &'static str, fn(&ReloadFixture) -> bool);

const TABLES: &[&[ReloadCase]] = &[hosts::ROWS, limits::ROWS, federation::ROWS];

/// Live settings without a row, with the reason and the location of their test.
const TESTED_ELSEWHERE: &[(&str, &str)] = &[
    ("host.domain", "it adds and drops a host: domains.rs"),
    ("host.sealed", "it needs a stored domain: sealed.rs"),
    ("host.device_offline_seconds", "it needs a receiver: the folder webhooks"),
    ("profile.name", "it needs a stored domain: domains.rs"),
    ("profile.certificate", "it needs a stored domain: domains.rs"),
    ("profile.key", "it needs a stored domain: domains.rs"),
    ("host.certificate", "S046 replaces the content of both files in a running server"),
    ("host.key", "S046 replaces the content of both files in a running server"),
    ("host.acme", "it needs an authority: acme.rs of the cluster tests"),
    ("tls.secret_file", "it needs a stored certificate: keystore.rs"),
    ("tls.lost_secrets", "it needs a stored certificate: keystore.rs"),
    ("webhook.name", "it needs a receiver: the folder webhooks"),
    ("webhook.url", "it needs a receiver: the folder webhooks"),
    ("webhook.secret_file", "it needs a receiver: the folder webhooks"),
    ("webhook.events", "it needs a receiver: the folder webhooks"),
    ("webhook.domains", "it needs a receiver: the folder webhooks"),
    ("webhook.text", "it needs a receiver: the folder webhooks"),
    ("webhook.authority", "it needs a receiver: the folder webhooks"),
    ("webhook.answer_seconds_max", "it needs a receiver: the folder webhooks"),
    ("webhook.batch_events_max", "it needs a receiver: the folder webhooks"),
    ("webhook.backlog_bytes_max", "it needs a receiver: the folder webhooks"),
    ("host.client_crls", "S062 replaces the content of the file in a running server"),
    ("host.see_other_host", "it ends all new streams: moved_host_redirects_new_streams in process.rs"),
    ("host.archive_days", "it needs old messages: jobs.rs"),
    ("host.upload.file_bytes_max", "it needs the public port: concerns.rs"),
    ("host.upload.account_bytes_max", "it needs the public port: concerns.rs"),
    ("host.upload.keep_days", "its effect takes a day, and it is read with account_bytes_max"),
    ("host.upload.keep_after_deletion", "it needs the public port: the folder api/erasure"),
    ("web.uploads_bytes_max", "it needs the public port: concerns.rs"),
    ("backups.enabled", "it needs a backup: backups.rs"),
    ("store.hold_upgrade", "it needs a store of the previous release: upgrade.rs"),
    ("backups.folder", "it needs a backup: backups.rs"),
    ("backups.keep_count", "it needs a backup: backups.rs"),
    ("backups.reserve_bytes", "it needs a backup: backups.rs"),
    ("backups.interval_hours", "it needs a backup: backups.rs"),
    ("backups.hour_utc", "it needs a backup: backups.rs"),
    ("admin.requests_per_second_max", "it needs the API: api/limits.rs"),
    ("admin.second_factor_required", "it needs the console: console.rs"),
    ("admin.undo_delete_days", "it needs the console: trash.rs"),
    ("limits.handshake_seconds_max", "its effect takes time: timeouts.rs"),
    ("limits.login_seconds_max", "its effect takes time: timeouts.rs"),
    ("limits.idle_seconds", "its effect takes time: timeouts.rs"),
    ("limits.answer_seconds_max", "its effect takes time: timeouts.rs"),
    ("limits.bytes_per_second", "it needs another limit on bursts: timeouts.rs"),
    ("limits.unlimited", "it needs low limits: bots.rs"),
    ("federation.wait_seconds_max", "its effect takes time: timeouts.rs"),
    ("federation.private_addresses", "it needs the DNS records of a domain: src/federation.rs"),
    ("cluster.authority", "it needs a cluster: rotation.rs of the cluster tests"),
    ("cluster.certificate", "it needs a cluster: rotation.rs of the cluster tests"),
    ("cluster.key", "it needs a cluster: rotation.rs of the cluster tests"),
    ("cluster.gossip_keys", "it needs a cluster: rotation.rs of the cluster tests"),
];

/// The values before each row. CLOSED and OTHER are addresses where nothing listens.
const BASE: &[(&str, &str)] = &[
    ("host.registration", "'open'"),
    ("limits.login_seconds_max", "600"),
    // Without the limit on bursts, nobody reaches this one.
    ("limits.bytes_per_second", "1_000"),
    // If it is not written, it changes with `resume_seconds_max`.
    ("stream_management.push_resume_seconds_max", "259_200"),
    ("federation.authorities", "['clients.crt']"),
    ("federation.either", "['capulet.example']"),
    ("federation.servers", "{ 'capulet.example' = 'CLOSED', 'montague.example' = 'CLOSED' }"),
];

/// A running server, whose configuration changes.
struct ReloadFixture {
    server: CheckedServer,
    /// The configuration with the values of [`BASE`].
    text: String,
    /// These sockets are bound, so no other program can listen there. They do not listen either.
    closed: [(Socket, SocketAddr); 2],
}

impl ReloadFixture {
    fn start() -> Self {
        let server = CheckedServer::start(&[
            ("STENTOR__FEDERATION__ENABLED", "true"),
            ("STENTOR__FEDERATION__LISTEN", "[]"),
            ("STENTOR__FEDERATION__LISTEN_TLS", "[\"127.0.0.1:0\"]"),
        ]);
        let text = std::fs::read_to_string(server.folder().join("stentor.toml")).unwrap();
        let text = BASE.iter().fold(text, |text, (setting, value)| with(&text, setting, value));
        let fixture = Self { server, text, closed: [closed(), closed()] };
        fixture.reload(&fixture.text);
        for local in ["juliet", "romeo", "away"] {
            fixture.server.ensure_account(&format!("{local}@example.org"));
        }
        fixture
    }

    /// Writes and reloads a configuration. Returns the names of the settings that changed.
    fn reload(&self, text: &str) -> Vec<String> {
        let [closed, other] = [0, 1].map(|index| self.closed[index].1.to_string());
        let text = text.replace("CLOSED", &closed).replace("OTHER", &other);
        std::fs::write(self.server.folder().join("stentor.toml"), text).unwrap();
        let reloaded = self.server.command(&["reload", "--json"]);
        assert!(reloaded.status.success(), "{}", String::from_utf8_lossy(&reloaded.stderr));
        let report: serde_json::Value = serde_json::from_slice(&reloaded.stdout).unwrap();
        assert_eq!(report["changes"]["needs_restart"], serde_json::json!([]));
        let applied = report["changes"]["applied"].as_array().unwrap();
        applied.iter().map(|change| change["setting"].as_str().unwrap().to_owned()).collect()
    }

    /// Juliet's client with this resource.
    fn juliet(&self, resource: &str) -> TestClient {
        TestClient::online(&self.server, address("live juliet"), &format!("juliet@example.org/{resource}"))
    }

    fn romeo(&self) -> TestClient {
        TestClient::online(&self.server, address("live romeo"), "romeo@example.org/a")
    }

    /// True if `text` arrives while the server handles many other requests. Each round also waits for the disk, as a
    /// message does.
    fn receives(&self, client: &mut TestClient, text: &str) -> bool {
        (0..20).any(|round| {
            self.server.sessions();
            client.send(&format!(
                "<iq type='set' id='round'><query xmlns='jabber:iq:private'><x xmlns='urn:x'>{round}</x></query></iq>"
            ));
            let before = client.read_until("id='round'");
            client.read_until(">");
            before.contains(text)
        })
    }

    /// Opens a TLS connection from this source address. Also returns the features that it is offered.
    fn connect_unauthenticated(&self, source: &str) -> (TestClient, String) {
        TestClient::starttls(&self.server, address(&format!("live {source}")), "example.org")
    }
}

/// The configuration with another value of one setting. A setting of a host is that of the first host.
fn with(text: &str, setting: &str, value: &str) -> String {
    let (section, key) = setting.split_once('.').unwrap();
    let header = if section == "host" { "[[host]]\n".to_owned() } else { format!("\n[{section}]\n") };
    let (before, rest) = text.split_once(&header).unwrap_or((text, ""));
    let (own, after) = rest.split_at(rest.find("\n[").unwrap_or(rest.len()));
    let own: Vec<_> = own.lines().filter(|line| !line.starts_with(&format!("{key} = "))).collect();
    format!("{before}{header}{key} = {value}\n{}\n{after}", own.join("\n"))
}

fn closed() -> (Socket, SocketAddr) {
    let socket = Socket::new(Domain::IPV4, Type::STREAM, None).unwrap();
    socket.bind(&SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 0).into()).unwrap();
    let address = socket.local_addr().unwrap().as_socket().unwrap();
    (socket, address)
}

#[test]
fn reload_applies_each_live_setting() {
    let fixture = ReloadFixture::start();
    // She is online all the time, so that the server does not load her account again after a reload.
    let mut juliet = fixture.juliet("stays");
    let mut failed = Vec::new();
    for (setting, value, is_seen) in TABLES.iter().copied().flatten() {
        let run = || {
            assert!(!is_seen(&fixture), "the effect is there before the reload");
            let changed = fixture.reload(&with(&fixture.text, setting, value));
            assert_eq!(changed, [setting.replace("host.", "host.example.org.")]);
            assert!(is_seen(&fixture), "the reload has no effect");
        };
        if catch_unwind(AssertUnwindSafe(run)).is_err() {
            failed.push(format!("{setting} = {value}"));
        }
        fixture.reload(&fixture.text);
    }
    juliet.sync();
    assert!(failed.is_empty(), "failed: {failed:#?}");
}

#[test]
fn changed_secret_of_a_component_is_reported_as_needing_a_restart() {
    let secret = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(secret.path(), "the old secret\n").unwrap();
    let secrets = format!("{{ 'bot.example.org' = {:?} }}", secret.path());
    let server = CheckedServer::start(&[("STENTOR__COMPONENTS__SECRETS", secrets.as_str())]);
    let needs_restart = || server.run_json(&["reload"])["changes"]["needs_restart"].clone();
    assert_eq!(needs_restart(), serde_json::json!([]));
    std::fs::write(secret.path(), "the new secret\n").unwrap();
    assert_eq!(needs_restart()[0]["setting"], "components.secrets");
}

#[test]
fn each_live_setting_has_a_test() {
    let rows = TABLES.iter().copied().flatten().map(|(setting, ..)| *setting);
    let mut tested: Vec<_> = rows.chain(TESTED_ELSEWHERE.iter().map(|(setting, _)| *setting)).collect();
    let settings = Config::settings().into_iter().filter(|setting| setting.reload == ReloadMode::Live);
    // A reload replaces a provider, a script, a list and an app as a whole. Their own tests change them.
    let is_whole = |name: &str| {
        ["host.login.", "script.", "block_list.", "push_app."].iter().any(|prefix| name.starts_with(prefix))
    };
    let names = settings.map(|setting| setting.name);
    let mut live_settings: Vec<_> = names.filter(|name| !is_whole(name)).collect();
    tested.sort_unstable();
    live_settings.sort_unstable();
    assert_eq!(tested, live_settings);
}
