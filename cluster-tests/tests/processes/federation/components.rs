//! A component (XEP-0114) in Python with slixmpp. Users of two servers chat with it. It uses its privileges
//! (XEP-0356), and messages are queued for it while it is disconnected.

use super::peers::PeerServer;
use super::testbed::{
    BRIDGE, COMPONENT, COMPONENT_PORT, DomainProof, FederationTestbed, OURS, THEIRS, USERS_DOMAIN,
};
use super::{Result, message, read_until};
use std::env;
use std::ffi::OsString;
use std::path::Path;
use stentor_cluster_tests::clients;
use stentor_testkit::client::TestClient;
use stentor_testkit::process::{ChildProcess, child_command};

/// This variable passes the path of the Python with slixmpp to the process in the isolated network.
const PYTHON: &str = "STENTOR_FEDERATION_PYTHON";

#[test]
#[ignore = "needs Prosody, slixmpp, namespaces"]
fn users_of_both_servers_chat_with_a_component() -> Result {
    if env::var_os(super::INSIDE).is_none() {
        let python = clients::slixmpp_python()?;
        return super::run_isolated_with(
            "components::users_of_both_servers_chat_with_a_component",
            "prosody",
            &[(PYTHON, python.into())],
            scenario,
        );
    }
    super::run_isolated("", "", scenario)
}

fn component() -> Result<ChildProcess> {
    let python: OsString = env::var_os(PYTHON).ok_or("no Python")?;
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/slixmpp/component.py");
    let mut command = child_command(python);
    command.arg(script).args([COMPONENT, "secret", OURS.1, &COMPONENT_PORT.to_string()]);
    ChildProcess::spawn(&mut command).map_err(|e| e.to_string())
}

fn scenario(testbed: &FederationTestbed) -> Result {
    let stentor = testbed.stentor(DomainProof::Certificate)?;
    for user in ["juliet@our.test", "nurse@our.test"] {
        testbed.command(&["user", "create", "--password-stdin", user], "secret\n")?;
    }
    let mut juliet = testbed.log_in(OURS, "juliet")?;
    let mut nurse = testbed.log_in(OURS, "nurse")?;
    juliet.try_send("<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq><presence/>")?;
    nurse.try_send("<presence/>")?;
    read_until(&mut nurse, "<presence/>")?;

    let echo = format!("echo@{COMPONENT}");
    message(&mut juliet, &echo, "before you were there")?;
    let mut running = component()?;
    expect_echo(&mut juliet, "before you were there")?;

    message(&mut juliet, &echo, "befriend me")?;
    read_until(
        &mut juliet,
        &format!("<iq type='set'><query><item jid='friend@{COMPONENT}' subscription='both'/></query></iq>"),
    )?;
    expect_echo(&mut juliet, &format!("friend@{COMPONENT} both"))?;
    message(&mut juliet, &echo, "speak for me to nurse@our.test")?;
    read_until(&mut nurse, "<message from='juliet@our.test' type='chat'><body>said for me</body></message>")?;
    expect_echo(&mut juliet, "spoken")?;
    juliet.try_send(
        "<iq type='set' id='b'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish node='urn:xmpp:bookmarks:1'>\
         <item id='hall@rooms.our.test'><conference xmlns='urn:xmpp:bookmarks:1'/></item></publish></pubsub></iq>",
    )?;
    read_until(&mut juliet, "<iq type='result' id='b'/>")?;
    message(&mut juliet, &echo, "read my bookmarks")?;
    expect_echo(&mut juliet, "result urn:xmpp:bookmarks:1")?;
    // A bridge for rooms and people has two domains, but only one connection.
    message(&mut juliet, &format!("somebody@{USERS_DOMAIN}"), "by another name")?;
    read_until(
        &mut juliet,
        &format!(
            "<message from='somebody@{USERS_DOMAIN}' type='chat'><body>by another name</body></message>"
        ),
    )?;

    let prosody = PeerServer::Prosody { is_managed: true }.start(testbed, DomainProof::Certificate)?;
    let mut romeo = testbed.log_in(THEIRS, "romeo")?;
    message(&mut romeo, &echo, "from afar")?;
    expect_echo(&mut romeo, "from afar")?;
    // The second component serves only users of this server. They find both among its services.
    message(&mut romeo, &format!("somebody@{BRIDGE}"), "from afar")?;
    read_until(&mut romeo, &format!("<message type='error' from='somebody@{BRIDGE}'/>"))?;
    juliet.try_send(
        "<iq type='get' id='i' to='our.test'><query xmlns='http://jabber.org/protocol/disco#items'/></iq>",
    )?;
    read_until(
        &mut juliet,
        &format!(
            "<iq type='result' id='i'><query><item jid='{COMPONENT}'/><item jid='{BRIDGE}'/></query></iq>"
        ),
    )?;

    running.kill();
    message(&mut juliet, &echo, "while you were away")?;
    running = component()?;
    expect_echo(&mut juliet, "while you were away")?;
    // Two programs use the same name. The newer connection ends, and its program too.
    if component()?.wait(super::TIMEOUT).is_none() {
        return Err("two connections of one component".to_owned());
    }
    message(&mut juliet, &echo, "to the older")?;
    expect_echo(&mut juliet, "to the older")?;
    drop((running, prosody, stentor));
    Ok(())
}

fn expect_echo(client: &mut TestClient, body: &str) -> Result {
    read_until(client, &format!("<message from='echo@{COMPONENT}' type='chat'><body>{body}</body></message>"))
}
