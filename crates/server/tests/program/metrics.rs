//! S172: the HTTP endpoints for operators, and who may see them.

use std::collections::BTreeSet;
use std::io::{Read as _, Write as _};
use std::net::TcpStream;

use rustix::process::Signal;

use stentor_testkit::checked::{CanaryClient, CheckedServer, address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::{get, values};

/// Number of entities that are loaded.
fn entities(server: &CheckedServer) -> f64 {
    values(server.http.unwrap())["stentor_entities"]
}

/// The names of the metrics in a response.
fn metric_names(metrics: &str) -> BTreeSet<String> {
    let heads = metrics.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    heads.filter_map(|head| head.split(' ').next()).map(str::to_owned).collect()
}

/// The names of the documented metrics, except those with these prefixes.
fn documented(excluded_prefixes: &[&str]) -> BTreeSet<String> {
    let text = include_str!("../../../../docs/metrics.md");
    let rows = text.lines().filter_map(|line| line.strip_prefix("| `")?.split(['`', '{']).next());
    rows.filter(|name| !excluded_prefixes.iter().any(|start| name.starts_with(start)))
        .map(str::to_owned)
        .collect()
}

#[test]
fn stanzas_are_counted_by_kind() {
    let server = CheckedServer::start(&[]);
    server.ensure_account("counted@example.org");
    let mut client = TestClient::online(&server, address("counted"), "counted@example.org/a");
    client.send("<message to='counted@example.org/a' id='1'><body>to myself</body></message>");
    client.read_until("</message>");
    client.send("<iq type='get' id='p'><ping xmlns='urn:xmpp:ping'/></iq>");
    client.read_until("id='p'");
    let (_, metrics) = get(server.http.unwrap(), "/metrics");
    let count = |way: &str, kind: &str| -> u32 {
        let name = format!("stentor_stanzas_{way}_total{{kind=\"{kind}\"}} ");
        metrics.lines().find_map(|line| line.strip_prefix(&name)).unwrap().parse().unwrap()
    };
    assert_eq!((count("received", "message"), count("sent", "message")), (1, 1), "{metrics}");
    assert!(count("received", "presence") >= 1 && count("sent", "presence") >= 1, "{metrics}");
    assert!(count("received", "iq") >= 1 && count("sent", "iq") >= 1, "{metrics}");
}

#[test]
fn histograms_count_logins_acknowledgements_and_commits() {
    let server = CheckedServer::start(&[]);
    server.ensure_account("timed@example.org");
    let count = |name: &str| values(server.http.unwrap())[&format!("stentor_{name}_seconds_count")] as u64;
    let _unbound = TestClient::authenticated(&server, address("timed"), "timed@example.org");
    let mut client = TestClient::online(&server, address("timed"), "timed@example.org/a");
    let id = client.enable_sm();
    assert_eq!((count("login"), count("acknowledgement")), (1, 0));
    let commits = count("store_commit");
    for _ in 0..3 {
        client.send("<message to='timed@example.org/a' type='chat'><body>1</body></message>");
        client.send("<r xmlns='urn:xmpp:sm:3'/>");
        client.read_until("<a ");
    }
    assert_eq!(count("acknowledgement"), 3);
    assert!(count("store_commit") >= commits + 3);

    client.reset();
    let mut client = TestClient::authenticated(&server, address("timed"), "timed@example.org");
    client.send(&format!("<resume xmlns='urn:xmpp:sm:3' previd='{id}' h='0'/><r xmlns='urn:xmpp:sm:3'/>"));
    client.read_until("<a ");
    assert_eq!((count("login"), count("acknowledgement")), (2, 4));
    assert!(values(server.http.unwrap())["stentor_login_seconds_sum"] > 0.0);
}

/// Some further commits remove settled entries.
#[test]
fn lone_message_makes_one_commit() {
    let server = CheckedServer::start(&[]);
    let [mut juliet, mut romeo] = ["juliet", "romeo"].map(|name| {
        server.ensure_account(&format!("{name}@example.org"));
        TestClient::online(&server, address(name), &format!("{name}@example.org/a"))
    });
    romeo.enable_sm();
    let commits = || values(server.http.unwrap())["stentor_store_commit_seconds_count"];
    let before = commits();
    for _ in 0..100 {
        juliet.send("<message to='romeo@example.org' type='chat'><body>1</body></message>");
        romeo.read_until("</message>");
    }
    let made = commits() - before;
    assert!(made < 170.0, "{made} commits for 100 messages");
}

#[test]
fn memory_is_shown_by_holder() {
    let server = CheckedServer::start(&[]);
    let bytes =
        |holder: &str| values(server.http.unwrap())[&format!("stentor_memory_bytes{{holder=\"{holder}\"}}")];
    server.ensure_account("held@example.org");
    let mut client = TestClient::online(&server, address("held"), "held@example.org/a");
    let body = "x".repeat(5_000);
    client.send(&format!("<message to='held@example.org' type='chat'><body>{body}</body></message>"));
    client.read_until("</message>");
    for holder in ["sessions", "entities", "caches", "memtables", "other", "program"] {
        wait_for(holder, || bytes(holder) > 0.0);
    }
}

#[test]
fn operator_port_is_off_by_default() {
    let server = CheckedServer::start(&[("STENTOR__HTTP__LISTEN", "[]")]);
    assert_eq!(server.http, None);
}

/// When the server starts to stop, it is no longer ready, although some clients are still connected.
#[test]
fn metrics_do_not_name_users() {
    let mut server = CheckedServer::start(&[]);
    let http = server.http.unwrap();
    let ok = |body: &str| ("200".to_owned(), body.to_owned());
    assert_eq!(get(http, "/health"), ok("ok\n"));
    assert_eq!(get(http, "/ready"), ok("ready\n"));
    server.ensure_account("metered@example.org");
    let client = TestClient::online(&server, address("metered"), "metered@example.org/a");
    let (status, metrics) = get(http, "/metrics");
    assert_eq!(status, "200");
    for line in [
        concat!("stentor_build_info{version=\"", env!("CARGO_PKG_VERSION"), "\"} 1"),
        "# HELP stentor_ready Whether the server is ready for clients, as reported by /ready",
        "# TYPE stentor_ready gauge",
        "stentor_ready 1",
        "stentor_connections 1",
        "stentor_sessions 1",
        "stentor_authentications_total{outcome=\"succeeded\"} 1",
        "stentor_authentications_total{outcome=\"failed\"} 0",
        "stentor_resources_bound_total 1",
    ] {
        assert!(metrics.lines().any(|found| found == line), "{line} in {metrics}");
    }
    // This server has no backups, cluster, login provider, push app, script, uploads or webhook.
    let documented = documented(&[
        "stentor_backup_",
        "stentor_cluster_",
        "stentor_ldap_",
        "stentor_provider_",
        "stentor_push_",
        "stentor_script_",
        "stentor_uploads_",
        "stentor_webhook_",
    ]);
    assert_eq!(documented, metric_names(&metrics), "docs/metrics.md names each metric");
    assert!(!metrics.contains("metered") && !metrics.contains("example"), "{metrics}");

    server.signal(Signal::TERM);
    // The client has been notified, and has not closed its stream yet.
    let mut client = client;
    client.read_until("</stream:stream>");
    assert_eq!(get(http, "/health"), ok("ok\n"));
    assert_eq!(get(http, "/ready"), ("503".to_owned(), "the server is stopping\n".to_owned()));
    drop(client);
    assert_eq!(server.wait_for_exit(), Some(0));
    assert!(TcpStream::connect(http).is_err());
}

/// S020: stanzas to names without an account get a response. These names do not stay in memory.
#[test]
fn missing_accounts_do_not_stay_loaded() {
    let server = CheckedServer::start(&[]);
    let _healthy = CanaryClient::start(&server);
    server.ensure_account("asks@example.org");
    let mut client = TestClient::online(&server, address("asks"), "asks@example.org/a");
    for n in 0..1_500 {
        client.send(&format!(
            "<iq type='get' id='{n}' to='nobody{n}@example.org'><ping xmlns='urn:xmpp:ping'/></iq>\
             <message type='chat' id='m{n}' to='noone{n}@example.org'><body>are you there?</body></message>"
        ));
        for _ in 0..2 {
            let response = client.read_until("</error>");
            assert!(response.contains("<service-unavailable"), "{response}");
        }
    }
    // The sender, the healthy client, and perhaps the host.
    wait_for("they are gone", || entities(&server) <= 3.0);
}

/// A command that lists accounts does not load users.
#[test]
fn listing_accounts_loads_no_users() {
    let server = CheckedServer::start(&[]);
    let jids = ["juliet@example.org", "romeo@example.org"];
    for jid in jids.iter() {
        server.ensure_account(jid);
    }
    let server = server.kill_and_restart();
    for list in ["user", "session"] {
        let listed = server.command(&[list, "list"]);
        assert_eq!(String::from_utf8_lossy(&listed.stdout).contains("romeo"), list == "user");
    }
    assert_eq!(entities(&server), 0.0);
}

/// A component is a part of this server, so the check does not look for another one.
#[test]
fn push_by_a_component_passes_the_check() {
    // Any private file can be the secret of a component that never connects.
    let server = CheckedServer::start(&[
        ("STENTOR__COMPONENTS__SECRETS", "{ 'push.example.org' = 'example.org.key' }"),
        ("STENTOR__COMPONENTS__LISTEN", "['127.0.0.1:0']"),
    ]);
    server.ensure_account("pushed@example.org");
    let mut phone = TestClient::online(&server, address("pushed"), "pushed@example.org/phone");
    phone.send(
        "<iq type='set' id='push'><enable xmlns='urn:xmpp:push:0' jid='push.example.org' node='n'/></iq>",
    );
    phone.read_until("id='push'");
    let checked = server.command(&["check", "push", "pushed@example.org"]);
    assert!(checked.status.success(), "{}", String::from_utf8_lossy(&checked.stderr));
}

#[test]
fn health_check_may_begin_with_a_proxy_header() {
    for (balancers, is_named) in [("['127.0.0.1']", true), ("['192.0.2.1']", false)] {
        let server = CheckedServer::start(&[
            ("STENTOR__LISTEN__LOAD_BALANCERS", balancers),
            ("STENTOR__LISTEN__LOAD_BALANCED", "['components']"),
        ]);
        let is_ready = |header: &str| {
            let mut stream = TcpStream::connect(server.http.unwrap()).unwrap();
            let mut response = String::new();
            stream
                .write_all(
                    format!("{header}GET /ready HTTP/1.1\r\nHost: a\r\nConnection: close\r\n\r\n").as_bytes(),
                )
                .unwrap();
            let _ = stream.read_to_string(&mut response);
            response.starts_with("HTTP/1.1 200")
        };
        assert!(is_ready(""));
        // The server does not wait for a delayed header, so a busy machine may need another attempt.
        assert_eq!((0..5).any(|_| is_ready("\r\n\r\n\0\r\nQUIT\n\x20\0\0\0")), is_named);
    }
}
