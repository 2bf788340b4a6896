//! The overview reports a problem for as long as it lasts.

use std::fs;

use serde_json::Value;
use stentor_testkit::checked::{address, wait_for};
use stentor_testkit::client::TestClient;
use stentor_testkit::metrics::values;
use stentor_testkit::server::{TestCluster, cluster};

use crate::console_client::{ConsoleFixture, JULIET};
use crate::delegation::RawComponent;
use crate::domains::change_file;

const BRIDGE: &str = "irc.example.org";

/// The alerts about this subject in the output of `stentor status`.
fn alerts(status: &Value, subject: &str) -> Vec<Value> {
    status["concerns"]
        .as_array()
        .unwrap()
        .iter()
        .filter(|alert| alert["subject"] == subject)
        .cloned()
        .collect()
}

#[test]
fn absent_bridge_is_reported_until_it_connects() {
    let secret = tempfile::NamedTempFile::new().unwrap();
    fs::write(secret.path(), "secret\n").unwrap();
    let secrets = format!("{{ '{BRIDGE}' = {:?} }}", secret.path());
    let console = ConsoleFixture::with(&[
        ("STENTOR__COMPONENTS__SECRETS", &secrets),
        ("STENTOR__COMPONENTS__LISTEN", "['127.0.0.1:0']"),
    ]);
    let server = &console.server;
    let mut events = server.log().into_iter().filter_map(|line| serde_json::from_str::<Value>(&line).ok());
    let listening = events.find(|event| event["setting"] == "components.listen").unwrap();
    let connect = || RawComponent::connect(listening["address"].as_str().unwrap(), BRIDGE);
    let urgencies = || -> Vec<bool> {
        alerts(&server.run_json(&["status"]), "component")
            .iter()
            .map(|alert| alert["is_urgent"] == true)
            .collect()
    };
    let bridge = connect();
    wait_for("it is connected", || urgencies().is_empty());
    drop(bridge);
    wait_for("it is missed", || urgencies() == [false]);

    let mut juliet = TestClient::online(server, address("bridge"), &format!("{JULIET}/a"));
    juliet.send(&format!("<message to='bob@{BRIDGE}' type='chat'><body>hello</body></message>"));
    wait_for("a message waits", || urgencies() == [true]);
    let login = console.log_in_by_link("");
    let page = console.get(&login, "").body;
    assert!(page.contains(&format!("The component {BRIDGE} is not connected")), "{page}");
    assert_eq!(
        values(server.http.unwrap())["stentor_health_alerts{subject=\"component\",urgent=\"true\"}"],
        1.0
    );

    let bridge = connect();
    wait_for("it is back", || urgencies().is_empty());
    assert!(!console.get(&login, "").body.contains("is not connected"));
    drop(bridge);
    juliet.reset();
    console.stop(&[]);
}

#[test]
fn live_part_has_the_recent_warnings() {
    let console = ConsoleFixture::start();
    let login = console.log_in_by_link("");
    let live = || console.get(&login, "?live=yes").body.split_once("data-live").unwrap().1.to_owned();
    assert!(live().contains("Recent warnings") && !live().contains("Could not reload"));
    change_file(&console.server, |text| text + "\nnonsense");
    for _ in 0..11 {
        console.server.command(&["reload"]);
    }
    assert!(live().contains("Could not reload") && live().contains("Show all"), "{}", live());
    assert!(!live().contains("live%3Dyes"), "its buttons lead back to the whole page");
    console.stop(&[]);
}

/// The members that the overview at `name` lists as gone, each with whether it has crashed.
fn gone(cluster: &TestCluster, name: &str) -> Result<Vec<(String, bool)>, String> {
    let overview = cluster.run_json(name, &["overview"])?;
    let gone = overview["members"].as_array().unwrap().iter().filter(|member| member["state"] == "gone");
    Ok(gone
        .map(|member| (member["name"].as_str().unwrap().to_owned(), member["has_crashed"] == true))
        .collect())
}

/// Waits until `stentor status` at `a` reports exactly these members as crashed.
fn wait_for_crashes(cluster: &TestCluster, expected: &[&str]) -> Result<(), String> {
    cluster.wait_until(&format!("{expected:?} have crashed"), |cluster| {
        let alerts = alerts(&cluster.run_json("a", &["status"])?, "member");
        let is_about = |(alert, name): (&Value, &&str)| {
            alert["text"].as_str().unwrap().contains(&format!("member {name} has crashed"))
        };
        Ok(alerts.len() == expected.len() && alerts.iter().zip(expected).all(is_about))
    })
}

fn restart(cluster: &mut TestCluster, name: &str) -> Result<(), String> {
    cluster.run_json(name, &["stop"])?;
    cluster.wait_for_exit(name)?;
    cluster.start(&[name])
}

#[test]
#[ignore = "needs PostgreSQL"]
fn crashed_member_is_reported_until_it_returns_or_is_dismissed() -> Result<(), String> {
    let mut cluster = cluster(&["a", "b", "c", "d"])?;
    cluster.start(&["a", "b", "c", "d"])?;
    cluster.wait_until("each member has recorded its start", |cluster| {
        let file = cluster.folder().join("stored");
        cluster.run_json("a", &["backup", file.to_str().unwrap()])?;
        let stored = fs::read_to_string(&file).unwrap();
        fs::remove_file(file).unwrap();
        Ok(stored.matches("cluster-member ").count() == 4)
    })?;
    cluster.run_json("d", &["stop", "--now"])?;
    cluster.wait_for_exit("d")?;
    cluster.kill("b");
    cluster.kill("c");
    wait_for_crashes(&cluster, &["b", "c"])?;
    assert!(cluster.full_log("a").contains("a cluster member has crashed"));

    restart(&mut cluster, "a")?;
    assert_eq!(gone(&cluster, "a")?, [("b".to_owned(), true), ("c".to_owned(), true)]);
    assert_eq!(cluster.metric("a", "stentor_health_alerts{subject=\"member\",urgent=\"false\"}")?, 2);
    for name in ["a", "d"] {
        let refused = cluster.run_json("a", &["cluster", "dismiss", name]).unwrap_err();
        assert!(refused.contains("no cluster member named"), "{refused}");
    }
    cluster.run_json("a", &["cluster", "dismiss", "c"])?;
    assert_eq!(gone(&cluster, "a")?, [("b".to_owned(), true)]);

    cluster.start(&["b"])?;
    wait_for_crashes(&cluster, &[])?;
    cluster.wait_until_stable(&["a", "b"])?;
    cluster.run_json("b", &["stop"])?;
    cluster.wait_for_exit("b")?;
    restart(&mut cluster, "a")?;
    assert_eq!(gone(&cluster, "a")?, []);
    Ok(())
}
