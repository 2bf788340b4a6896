//! Domains are added, closed and removed while a cluster runs, and a reload adds a host.

use serde_json::{Value, json};
use std::fs;
use stentor_testkit::client::TestClient;
use stentor_testkit::server::{self, DatabaseEngine, TestCluster, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
const PASSWORD: &str = "pencil-8f3a1c";
const PROFILE: &str = "[[profile]]\ncertificate = '../made/certificates/{domain}.crt'\n\
                       key = '../made/certificates/{domain}.key'\n";
const HOST: &str = "[[host]]\ndomain = 'h.example'\ncertificate = '../made/certificates/h.example.crt'\n\
                    key = '../made/certificates/h.example.key'\n";
/// The number of accounts of each domain. It is large enough that most pairs are at different members.
const ACCOUNTS: usize = 4;

#[test]
#[ignore = "needs PostgreSQL"]
fn domains_change_while_members_run() -> Result {
    domains_change_on(DatabaseEngine::Postgres)
}

#[test]
#[ignore = "needs MongoDB; slow"]
fn domains_change_while_members_run_on_mongodb() -> Result {
    domains_change_on(DatabaseEngine::MongoDb)
}

fn domains_change_on(engine: DatabaseEngine) -> Result {
    let mut cluster = server::cluster_on(engine, &MEMBERS)?;
    cluster.run(&["init", "s.example", "t.example", "h.example", "--folder", "made"])?;
    MEMBERS.iter().try_for_each(|name| cluster.launch(name, PROFILE))?;
    cluster.wait_until_stable(&MEMBERS)?;
    cluster.run_json("a", &["domain", "create", "s.example"])?;
    add_accounts(&cluster, "b", "s.example")?;
    addition_waits_for_a_silent_member(&mut cluster)?;
    reload_adds_a_host(&mut cluster)?;
    removal_survives_a_killed_member(&mut cluster)
}

fn add_accounts(cluster: &TestCluster, member: &str, domain: &str) -> Result {
    (0..ACCOUNTS).try_for_each(|number| {
        cluster
            .run_json(member, &["user", "create", &format!("u{number}@{domain}"), "--password", PASSWORD])
            .map(drop)
    })
}

fn log_in(cluster: &TestCluster, member: &str, number: usize, domain: &str) -> Result<TestClient> {
    let ca_cert = cluster.folder().join(format!("made/certificates/{domain}.crt"));
    let address = cluster.client_address(member, TlsMode::Direct);
    TestClient::log_in_at(domain, address, &ca_cert, (&format!("u{number}"), PASSWORD), "x")
        .map_err(|error| format!("u{number}@{domain} at {member}: {error}"))
}

/// Each account of the domain writes to one of `s.example`, and gets a reply. The clients are at all members.
fn chat(cluster: &TestCluster, domain: &str) -> Result {
    // A client without stream management loses its connection if it sends while its account moves.
    cluster.wait_until("the slots are spread", |cluster| {
        let status = cluster.run_json("a", &["cluster", "status"])?;
        let mut members = status.get("members").and_then(Value::as_array).into_iter().flatten();
        Ok(members.all(|member| member.get("slots").and_then(Value::as_u64) > Some(1_200)))
    })?;
    cluster.wait_until_stable(&MEMBERS)?;
    for (number, member) in (0..ACCOUNTS).zip(MEMBERS.iter().cycle()) {
        let mut clients =
            [log_in(cluster, member, number, domain)?, log_in(cluster, "a", number, "s.example")?];
        for to in ["s.example", domain] {
            clients[0].try_send(&format!(
                "<message to='u{number}@{to}/x' type='chat'><body>{domain}</body></message>"
            ))?;
            let got = clients[1].receive().map_err(|error| format!("u{number}@{to}: {error}"))?;
            assert_eq!(got.child("body").map(|body| &*body.text), Some(domain), "{got:?}");
            clients.reverse();
        }
        clients
            .into_iter()
            .try_for_each(TestClient::leave)
            .map_err(|error| format!("u{number} leaves: {error}"))?;
    }
    Ok(())
}

fn state(cluster: &TestCluster, member: &str, domain: &str) -> Result<Value> {
    let list = cluster.run_json(member, &["domain", "list"])?;
    let entry = list.as_array().into_iter().flatten().find(|entry| entry["domain"] == domain);
    Ok(entry.map_or(Value::Null, |entry| entry["state"].clone()))
}

/// A member that does not know the domain could take it for a remote one. So the domain opens only when the others
/// have removed that member.
fn addition_waits_for_a_silent_member(cluster: &mut TestCluster) -> Result {
    cluster.signal("c", "STOP")?;
    // On a slow machine the command may give up first. Then a member finishes the change.
    if let Err(error) = cluster.run_json("a", &["domain", "create", "t.example"]) {
        assert!(error.contains("timed-out"), "{error}");
        cluster.wait_until("it is open", |cluster| match state(cluster, "a", "t.example")? {
            Value::Null => cluster.run_json("a", &["domain", "create", "t.example"]).map(|_| true),
            state => Ok(state == "open"),
        })?;
    }
    let status = cluster.run_json("a", &["cluster", "status"])?;
    assert_eq!(status.get("members").and_then(Value::as_array).map(Vec::len), Some(2));
    cluster.kill("c");
    cluster.launch("c", PROFILE)?;
    cluster.wait_until_stable(&MEMBERS)?;
    add_accounts(cluster, "c", "t.example")?;
    chat(cluster, "t.example")
}

fn reload_adds_a_host(cluster: &mut TestCluster) -> Result {
    let reload = |cluster: &TestCluster, name: &str| {
        let file = cluster.key_folder(name).with_file_name("stentor.toml");
        fs::read_to_string(&file)
            .and_then(|text| fs::write(&file, text + HOST))
            .map_err(|e| e.to_string())?;
        cluster
            .run_json(name, &["reload"])
            .map(|report| report.get("warnings").unwrap_or(&Value::Null).to_string())
    };
    assert!(reload(cluster, "a")?.contains("reload"));
    assert!(reload(cluster, "b")?.contains("reload c with the same"));
    assert_eq!(state(cluster, "a", "h.example")?, "adding");
    assert!(
        cluster
            .run_json("a", &["domain", "create", "x.example"])
            .is_err_and(|error| error.contains("different hosts"))
    );
    assert!(!reload(cluster, "c")?.contains("take effect"));
    cluster.wait_until("it is open", |cluster| Ok(state(cluster, "a", "h.example")? == "open"))?;
    add_accounts(cluster, "a", "h.example")?;

    // The members have joined with the old hosts. Now only a member with the new ones is accepted.
    cluster.signal("b", "TERM")?;
    cluster.wait_for_exit("b")?;
    cluster.launch("b", PROFILE)?;
    assert!(!cluster.wait_for_exit("b")?.success());
    assert!(cluster.full_log("b").contains("the other cluster members have a host that this server lacks"));
    cluster.launch("b", &format!("{PROFILE}{HOST}"))?;
    cluster.wait_until_stable(&MEMBERS)?;
    chat(cluster, "h.example")
}

fn removal_survives_a_killed_member(cluster: &mut TestCluster) -> Result {
    let mut clients: Vec<_> =
        (0..ACCOUNTS).map(|number| log_in(cluster, "b", number, "t.example")).collect::<Result<_>>()?;
    cluster.run_json("c", &["domain", "close", "t.example"])?;
    for client in &mut clients {
        assert!(client.receive()?.child("host-gone").is_some());
    }
    assert!(MEMBERS.iter().all(|member| log_in(cluster, member, 0, "t.example").is_err()));
    cluster.run_json("c", &["domain", "delete", "t.example"])?;
    cluster.kill("c");
    for member in ["a", "b"] {
        cluster.wait_until("it is removed", |cluster| Ok(state(cluster, member, "t.example")?.is_null()))?;
    }
    cluster.run_json("b", &["domain", "create", "t.example"])?;
    assert_eq!(cluster.run_json("a", &["user", "list", "--domain", "t.example"])?, json!([]));
    Ok(())
}
