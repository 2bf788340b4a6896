//! All keys and certificates of a cluster are replaced while clients chat, as `docs/cluster.md` describes. The files
//! are changed, and members are signalled to reload them.

use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::fs;
use std::path::Path;
use stentor_cluster_tests::load::LoadProcess;
use stentor_cluster_tests::{accounts, verdict};
use stentor_testkit::client::TestClient;
use stentor_testkit::server::{self, INITIAL_CA_FOLDER, TestCluster, TestServer, TlsMode};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 3] = ["a", "b", "c"];
/// This member has no clients, so it can leave and join again. Its new links show which certificates and keys are in
/// force.
const OTHER: &str = "d";
const ALL: [&str; 4] = ["a", "b", "c", OTHER];
const CLIENTS: u32 = 60;
const GROUP: u32 = 6;
/// The folder of the new certificate authority.
const RENEWED: &str = "renewed";

#[test]
#[ignore = "needs PostgreSQL"]
fn key_rotation_does_not_disturb_clients() -> Result {
    let mut cluster = server::cluster(&ALL)?;
    cluster.restore(&accounts::backup(CLIENTS, GROUP)?)?;
    cluster.start(&MEMBERS)?;
    let arguments = ["--rate", "100", "--seconds", "600", "--until-eof", "--no-origin-ids"];
    let mut load = LoadProcess::start(&cluster, &MEMBERS, "failover", CLIENTS, &arguments)?;
    load.wait_until("sent", 100)?;
    rotate_gossip_key(&cluster)?;
    rotate_certificates(&mut cluster)?;
    rotate_ca(&mut cluster)?;
    // No client has lost its connection.
    verdict::check_failover(&load.finish()?, &BTreeMap::new())?;
    check_invalid_file_changes_nothing(&cluster)?;
    check_old_credentials_are_rejected(&mut cluster)
}

/// For each of these members, changes files by `change`, and makes the member read them again.
fn on_each(cluster: &TestCluster, names: &[&str], change: impl Fn(&str) -> Result) -> Result {
    for name in names {
        change(name)?;
        let reloads_before = reload_count(cluster, name);
        cluster.signal(name, "HUP")?;
        cluster.wait_until("it has read its files again", |cluster| {
            Ok(reload_count(cluster, name) > reloads_before)
        })?;
    }
    Ok(())
}

/// Changes the text of a member's file.
fn rewrite(cluster: &TestCluster, name: &str, file: &str, change: impl Fn(&str) -> String) -> Result {
    let file = cluster.key_folder(name).join(file);
    let change = || fs::write(&file, change(&fs::read_to_string(&file)?));
    change().map_err(|e| format!("{}: {e}", file.display()))
}

fn reload_count(cluster: &TestCluster, name: &str) -> usize {
    cluster.full_log(name).matches("certificates and the gossip keys").count()
}

/// Waits until these members are linked and see each other by gossip. None of them may have refused another.
fn wait_until_linked(cluster: &TestCluster, names: &[&str]) -> Result {
    cluster.wait_until_stable(names)?;
    for name in names {
        cluster.wait_until("it hears of all others", |cluster| {
            let report = cluster.run_json(name, &["cluster", "status"])?;
            let members = report.get("members").and_then(Value::as_array);
            Ok(members.into_iter().flatten().all(|member| member.get("liveness") == Some(&json!("alive"))))
        })?;
        assert_eq!((refused(cluster, name, "tls")?, refused(cluster, name, "key")?), (0, 0), "{name}");
    }
    Ok(())
}

/// Number of times that a member refused others for this reason.
fn refused(cluster: &TestCluster, name: &str, why: &str) -> Result<u64> {
    let report = cluster.run_json(name, &["cluster", "status"])?;
    Ok(report.get("refused").and_then(|refused| refused.get(why)?.as_u64()).unwrap_or_default())
}

fn rotate_gossip_key(cluster: &TestCluster) -> Result {
    let new = cluster.run(&["cluster", "key"])?;
    let change = |change: &dyn Fn(&str) -> String| {
        on_each(cluster, &MEMBERS, |name| rewrite(cluster, name, "gossip.keys", change))
    };
    change(&|old| format!("{old}{new}"))?;
    change(&|both| format!("{new}{}", both.replace(&new, "")))?;
    change(&|_| new.clone())
}

/// The members get new certificates. The other member joins with those that are in force now.
fn rotate_certificates(cluster: &mut TestCluster) -> Result {
    on_each(cluster, &MEMBERS, |name| {
        let own = ["crt", "key"]
            .map(|ending| cluster.folder().join(INITIAL_CA_FOLDER).join(format!("{name}.{ending}")));
        own.iter()
            .try_for_each(|file| fs::rename(file, file.with_extension("old")))
            .map_err(|e| e.to_string())?;
        cluster.run(&["cluster", "certificate", name, "--authority", INITIAL_CA_FOLDER])?;
        cluster.copy_member_keys(INITIAL_CA_FOLDER, name)
    })?;
    let keys =
        fs::read_to_string(cluster.key_folder(MEMBERS[0]).join("gossip.keys")).map_err(|e| e.to_string())?;
    rewrite(cluster, OTHER, "gossip.keys", |_| keys.clone())?;
    cluster.start(&[OTHER])?;
    wait_until_linked(cluster, &ALL)
}

/// Replaces the CA. The other member joins while some members have certificates from the old CA and some from the new
/// one. It joins again when nobody trusts the old one any more.
fn rotate_ca(cluster: &mut TestCluster) -> Result {
    cluster.create_ca(RENEWED)?;
    let file = cluster.folder().join(RENEWED).join("authority.crt");
    let new = fs::read_to_string(&file).map_err(|e| e.to_string())?;
    on_each(cluster, &ALL, |name| rewrite(cluster, name, "authority.crt", |old| format!("{old}{new}")))?;
    let (first, second) = ALL.split_at(2);
    on_each(cluster, first, |name| cluster.copy_member_keys(RENEWED, name))?;
    drain_other_member(cluster)?;
    cluster.start(&[OTHER])?;
    wait_until_linked(cluster, &ALL)?;
    on_each(cluster, second, |name| cluster.copy_member_keys(RENEWED, name))?;
    on_each(cluster, &ALL, |name| rewrite(cluster, name, "authority.crt", |_| new.clone()))?;
    drain_other_member(cluster)?;
    cluster.start(&[OTHER])?;
    wait_until_linked(cluster, &ALL)
}

fn drain_other_member(cluster: &mut TestCluster) -> Result {
    cluster.run_json(OTHER, &["cluster", "drain"])?;
    assert_eq!(cluster.wait_for_exit(OTHER)?.code(), Some(0));
    cluster.wait_until_stable(&MEMBERS)
}

/// If one file is invalid, a member keeps everything that it had, also the certificate of its host.
fn check_invalid_file_changes_nothing(cluster: &TestCluster) -> Result {
    let name = MEMBERS[0];
    let keys = cluster.key_folder(name).join("gossip.keys");
    let right = fs::read_to_string(&keys).map_err(|e| e.to_string())?;
    let logs_in = |ca_cert: &Path| {
        let address = cluster.client_address(name, TlsMode::Direct);
        TestClient::log_in(address, ca_cert, "load0", accounts::PASSWORD, "a").and_then(TestClient::leave)
    };
    let before = cluster.renew_host_certificate()?;
    rewrite(cluster, name, "gossip.keys", |_| "no key\n".to_owned())?;
    let refusal = cluster.run_json(name, &["reload"]).expect_err("it has no keys");
    assert!(refusal.contains("gossip.keys"), "{refusal}");
    logs_in(&before)?;
    rewrite(cluster, name, "gossip.keys", |_| right.clone())?;
    cluster.run_json(name, &["reload"])?;
    logs_in(cluster.ca_file())
}

/// A member with the old certificate and keys is refused, although it would still accept the others.
fn check_old_credentials_are_rejected(cluster: &mut TestCluster) -> Result {
    drain_other_member(cluster)?;
    let made = cluster.folder().join(INITIAL_CA_FOLDER).join("authority.crt");
    let old = fs::read_to_string(made).map_err(|e| e.to_string())?;
    rewrite(cluster, OTHER, "authority.crt", |new| format!("{new}{old}"))?;
    cluster.copy_member_keys(INITIAL_CA_FOLDER, OTHER)?;
    cluster.copy_files(INITIAL_CA_FOLDER, OTHER, &["gossip.keys"])?;
    cluster.launch(OTHER, "")?;
    cluster.wait_until("no connection to it comes about", |cluster| {
        // The member cannot respond before it has joined.
        Ok(refused(cluster, OTHER, "tls").unwrap_or_default() > 0)
    })?;
    for name in MEMBERS {
        cluster.wait_until("what it says is refused", |cluster| Ok(refused(cluster, name, "key")? > 0))?;
    }
    Ok(())
}
