//! The causes that operators and users see when another server cannot be reached, and the records that others find
//! for this server (S081 of docs/security.md).

use std::fs;
use std::process::Command;

use stentor_testkit::process::run;

use super::peers::PeerServer;
use super::testbed::{DomainProof, FederationTestbed, OURS};
use super::{Result, message, read_until};

#[test]
#[ignore = "needs Prosody, namespaces"]
fn errors_name_the_real_cause() -> Result {
    super::run_isolated("causes::errors_name_the_real_cause", "prosody", scenario)
}

fn scenario(testbed: &FederationTestbed) -> Result {
    let _stentor = testbed.stentor(DomainProof::Certificate)?;
    // Prosody's certificate is from a CA that this server does not trust.
    let _prosody = PeerServer::Prosody { is_managed: true }.start(testbed, DomainProof::Dialback)?;
    for (domain, cause) in [
        ("nowhere.test", "there is no such domain"),
        ("none.test", "the domain has no XMPP server"),
        ("dead.test", "connection refused"),
        // The server does not follow an endless chain of records.
        ("many.test", "connection refused"),
        ("loop.test", "there is no such domain"),
        ("their.test", "not signed by a CA that this server trusts"),
    ] {
        match testbed.command(&["s2s", "check", domain], "") {
            Err(error) if error.contains(cause) => {}
            result => return Err(format!("{domain}: {result:?} instead of {cause}")),
        }
    }
    testbed.command(&["user", "create", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let mut juliet = testbed.log_in(OURS, "juliet")?;
    juliet.try_send("<presence/>")?;
    message(&mut juliet, "romeo@nowhere.test", "hello")?;
    read_until(
        &mut juliet,
        "<message type='error' from='romeo@nowhere.test'><error type='cancel'><remote-server-not-found/>\
         <text>there is no such domain.</text></error></message>",
    )?;
    message(&mut juliet, "romeo@dead.test", "hello")?;
    juliet.try_send("<iq type='get' id='p' to='dead.test'><ping xmlns='urn:xmpp:ping'/></iq>")?;
    read_until(&mut juliet, "<iq type='error' id='p' from='dead.test'/>")?;
    let shown = testbed.command(&["s2s", "show", "dead.test"], "")?;
    let expected =
        "our.test to dead.test: not reached, 1 waiting: no connection to its server: connection refused.";
    if !shown.contains(expected) {
        return Err(format!("{shown} instead of {expected}"));
    }
    match testbed.command(&["s2s", "connect", "dead.test"], "") {
        Err(error) if error.contains("dead.test cannot be reached: no connection to its server") => {}
        result => return Err(format!("connected to nobody: {result:?}")),
    }
    // Debian's installer writes such a line for the machine's own name. Other servers do not see it.
    let hosts = tempfile::NamedTempFile::new().map_err(|error| error.to_string())?;
    fs::write(&hosts, "127.0.0.1 localhost\n127.0.1.1 xmpp.our.test\n").map_err(|error| error.to_string())?;
    run(Command::new("mount").arg("--bind").arg(hosts.path()).arg("/etc/hosts"))?;
    let found = testbed.command(&["check", "dns", "our.test"], "");
    run(Command::new("umount").arg("/etc/hosts"))?;
    let found = found?;
    for line in [
        "_xmpp-server._tcp.rooms.our.test SRV: xmpp.our.test:5299",
        "_xmpps-server._tcp.our.test SRV: missing",
        "_xmpp-client._tcp.our.test SRV: ",
        "Certificate: valid for this name",
        "Another server can connect, and trusts the certificate",
    ] {
        if !found.contains(line) {
            return Err(format!("{found} lacks {line}"));
        }
    }
    Ok(())
}
