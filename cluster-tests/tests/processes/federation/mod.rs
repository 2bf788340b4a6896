//! Users of this server chat with users of other servers. They use subscriptions, presence, messages, requests and a
//! room. Each server is killed and started again. The tests run in an isolated network with its own DNS server and
//! certificate authority.

mod addresses;
mod causes;
mod components;
mod irc;
mod matrix;
mod outages;
mod peers;
mod rooms;
mod testbed;

use peers::PeerServer;
use std::env;
use std::ffi::OsString;
use std::process::Command;
use std::time::{Duration, Instant};
use stentor_testkit::client::TestClient;
use stentor_testkit::element::TestElement;
use stentor_testkit::process::{built_program, child_command, run};
use stentor_testkit::tools::require;
use testbed::{DomainProof, FederationTestbed, IDN_DOMAIN, OURS, THEIRS};

type Result<T = ()> = std::result::Result<T, String>;

/// This variable passes the path of the server's program to the process in the isolated network.
const INSIDE: &str = "STENTOR_FEDERATION_INSIDE";
/// A timeout that only stops tests that would hang.
const TIMEOUT: Duration = Duration::from_secs(120);
/// The node with the music that somebody listens to (XEP-0118).
const TUNE: &str = "http://jabber.org/protocol/tune";

#[test]
#[ignore = "needs Prosody, namespaces"]
fn users_chat_with_prosody_users() -> Result {
    run_isolated("users_chat_with_prosody_users", "prosody", |testbed| {
        // The second Prosody does not support XEP-0198. This server sends pings to it instead.
        let peers = [true, false].map(|is_managed| PeerServer::Prosody { is_managed });
        scenario(testbed, peers, DomainProof::Certificate, "certificate")
    })
}

#[test]
#[ignore = "needs Prosody, namespaces"]
fn servers_authenticate_by_dialback() -> Result {
    run_isolated("servers_authenticate_by_dialback", "prosody", |testbed| {
        scenario(
            testbed,
            [true, false].map(|is_managed| PeerServer::Prosody { is_managed }),
            DomainProof::Dialback,
            "DNS",
        )
    })
}

/// XEP-0288, on connections that Prosody or this server opened. The second peer has XEP-0198 turned off. With it,
/// Prosody returns messages to their senders if this server is killed before it acknowledges them, though they have
/// arrived.
#[test]
#[ignore = "needs Prosody, namespaces"]
fn one_connection_with_prosody_serves_both_directions() -> Result {
    run_isolated("one_connection_with_prosody_serves_both_directions", "prosody", |testbed| {
        scenario(
            testbed,
            [true, false].map(|is_managed| PeerServer::ProsodyBidi { is_managed }),
            DomainProof::Certificate,
            "certificate",
        )
    })
}

#[test]
#[ignore = "needs Prosody, namespaces"]
fn both_directions_begin_with_dialback() -> Result {
    run_isolated("both_directions_begin_with_dialback", "prosody", |testbed| {
        scenario(
            testbed,
            [true, false].map(|is_managed| PeerServer::ProsodyBidi { is_managed }),
            DomainProof::Dialback,
            "DNS",
        )
    })
}

#[test]
#[ignore = "needs ejabberd, namespaces"]
fn users_chat_with_ejabberd_users() -> Result {
    run_isolated("users_chat_with_ejabberd_users", "ejabberdctl", |testbed| {
        scenario(testbed, [PeerServer::Ejabberd; 2], DomainProof::Certificate, "certificate")
    })
}

fn run_isolated(name: &str, server: &str, test: fn(&FederationTestbed) -> Result) -> Result {
    run_isolated_with(name, server, &[], test)
}

/// Runs a test in an isolated network. The test starts its own program again there, with these variables.
fn run_isolated_with(
    name: &str,
    server: &str,
    variables: &[(&str, OsString)],
    test: fn(&FederationTestbed) -> Result,
) -> Result {
    if let Some(program) = env::var_os(INSIDE) {
        let testbed = FederationTestbed::start(program.as_ref())?;
        return test(&testbed).inspect_err(|error| println!("{error}\n{}", testbed.logs()));
    }
    let network = ["--mount", "--net", "--pid", "--fork", "--kill-child", "--mount-proc"];
    let tried = run(Command::new("unshare").args(network).arg("true"));
    if let Err(reason) = tried {
        println!("not applicable: this machine allows no namespaces: {reason}");
        return Ok(());
    }
    for program in [server, "dnsmasq", "ip"] {
        require(program)?;
    }
    let mut command = child_command("unshare");
    command.args(network).arg(env::current_exe().map_err(|e| e.to_string())?);
    command.args(["--exact", &format!("federation::{name}"), "--ignored", "--nocapture"]);
    command.envs(variables.iter().cloned());
    let ended = command.env(INSIDE, built_program("stentor")?).output().map_err(|e| e.to_string())?;
    let printed = String::from_utf8_lossy(&ended.stdout);
    println!("{printed}");
    if printed.contains("running 0 tests") {
        return Err(format!("no test has the name federation::{name}"));
    }
    ended.status.success().then_some(()).ok_or_else(|| String::from_utf8_lossy(&ended.stderr).into_owned())
}

/// Runs the steps that all kinds of server share. The first server is replaced by the second during the test. `proved`
/// is the authentication method that this server reports.
fn scenario(
    testbed: &FederationTestbed,
    [first, second]: [PeerServer; 2],
    proof: DomainProof,
    proved: &str,
) -> Result {
    let mut stentor = testbed.stentor(proof)?;
    testbed.command(&["user", "create", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let mut other = first.start(testbed, proof)?;
    let mut juliet = testbed.log_in(OURS, "juliet")?;
    let mut romeo = testbed.log_in(THEIRS, "romeo")?;
    check_subscriptions(&mut juliet, &mut romeo)?;
    check_chat(&mut juliet, &mut romeo, "first")?;
    let connected = testbed.command(&["s2s", "list"], "")?;
    let is_theirs = |line: &&str| line.starts_with(THEIRS.0);
    // Prosody also connects to this server to verify our dialback key, and then sends its stanzas over that
    // connection.
    let is_one = matches!(first, PeerServer::ProsodyBidi { .. }) && proof == DomainProof::Certificate;
    if (connected.lines().filter(is_theirs).count() == 1) != is_one {
        return Err(format!("not one connection for each direction, or not one for both: {connected}"));
    }
    check_iq_responses(first, &mut juliet, &mut romeo)?;
    check_shared_room(&mut juliet, &mut romeo)?;
    check_shared_node(&mut juliet, &mut romeo)?;
    check_pep_filtering(&mut juliet, &mut romeo)?;
    let connections = testbed.command(&["s2s", "list"], "")?;
    let lines: Vec<_> = connections.lines().filter(is_theirs).collect();
    if lines.is_empty() || !lines.iter().all(|line| line.contains(proved)) {
        return Err(format!("not all proved by {proved}: {connections}"));
    }
    // An operator closes all connections. The next messages make new ones.
    testbed.command(&["s2s", "close", THEIRS.0], "")?;
    check_chat(&mut juliet, &mut romeo, "by new connections")?;
    // A message waits while the other server is down, also when this server is restarted.
    drop(romeo);
    peers::end(first, other)?;
    message(&mut juliet, "romeo@their.test", "while you were away")?;
    juliet.try_send("<iq type='get' id='kept' to='our.test'><ping xmlns='urn:xmpp:ping'/></iq>")?;
    read_until(&mut juliet, "<iq type='result' id='kept'/>")?;
    drop((juliet, stentor));
    stentor = testbed.stentor(proof)?;
    other = second.start_while_paused(testbed, proof, &stentor)?;
    let mut romeo = testbed.log_in(THEIRS, "romeo")?;
    romeo.try_send("<presence/>")?;
    read_until(
        &mut romeo,
        "<message from='juliet@our.test/home' type='chat'><body>while you were away</body></message>",
    )?;
    let mut juliet = testbed.log_in(OURS, "juliet")?;
    check_mutual_presence(&mut juliet, &mut romeo)?;
    check_chat(&mut juliet, &mut romeo, "again")?;
    // This server is restarted. The other one must notice that by itself.
    drop((juliet, stentor));
    stentor = testbed.stentor(proof)?;
    let mut juliet = testbed.log_in(OURS, "juliet")?;
    check_mutual_presence(&mut juliet, &mut romeo)?;
    check_chat(&mut juliet, &mut romeo, "at last")?;
    drop((stentor, other));
    Ok(())
}

/// Juliet has come back and Romeo is online. Each sees the other's presence, because the subscriptions were stored.
fn check_mutual_presence(juliet: &mut TestClient, romeo: &mut TestClient) -> Result {
    juliet.try_send("<presence><status>back</status></presence>")?;
    read_until(romeo, "<presence from='juliet@our.test/home'><status>back</status></presence>")?;
    read_until(juliet, "<presence from='romeo@their.test/home'/>")
}

/// RFC 6121 3.1: subscriptions in both directions, and the presence that follows.
fn check_subscriptions(juliet: &mut TestClient, romeo: &mut TestClient) -> Result {
    for client in [&mut *juliet, &mut *romeo] {
        client.try_send("<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq><presence/>")?;
        read_until(client, "<iq type='result' id='roster'/>")?;
    }
    juliet.try_send("<presence type='subscribe' to='romeo@their.test'/>")?;
    read_until(romeo, "<presence type='subscribe' from='juliet@our.test'/>")?;
    romeo.try_send("<presence type='subscribed' to='juliet@our.test'/>")?;
    read_until(juliet, "<presence from='romeo@their.test/home'/>")?;
    romeo.try_send("<presence type='subscribe' to='juliet@our.test'/>")?;
    read_until(juliet, "<presence type='subscribe' from='romeo@their.test'/>")?;
    juliet.try_send("<presence type='subscribed' to='romeo@their.test'/>")?;
    read_until(romeo, "<presence from='juliet@our.test/home'/>")?;
    juliet.try_send("<presence><show>away</show></presence>")?;
    read_until(romeo, "<presence from='juliet@our.test/home'><show>away</show></presence>")?;
    romeo.try_send("<presence><show>dnd</show></presence>")?;
    read_until(juliet, "<presence from='romeo@their.test/home'><show>dnd</show></presence>")
}

fn check_chat(juliet: &mut TestClient, romeo: &mut TestClient, word: &str) -> Result {
    message(juliet, "romeo@their.test", word)?;
    read_until(
        romeo,
        &format!("<message from='juliet@our.test/home' type='chat'><body>{word}</body></message>"),
    )?;
    message(romeo, "juliet@our.test", word)?;
    read_until(
        juliet,
        &format!("<message from='romeo@their.test/home' type='chat'><body>{word}</body></message>"),
    )
}

fn check_iq_responses(peer: PeerServer, juliet: &mut TestClient, romeo: &mut TestClient) -> Result {
    let ping = |to: &str| format!("<iq type='get' id='p' to='{to}'><ping xmlns='urn:xmpp:ping'/></iq>");
    juliet.try_send(&ping("their.test"))?;
    read_until(juliet, "<iq type='result' id='p' from='their.test'/>")?;
    // The Unicode and the ASCII spelling of a name are the same domain, though DNS and certificates have only one of
    // them.
    if peer != PeerServer::Ejabberd {
        for spelling in [IDN_DOMAIN.0, IDN_DOMAIN.1] {
            juliet.try_send(&ping(spelling))?;
            read_until(juliet, &format!("<iq type='result' id='p' from='{}'/>", IDN_DOMAIN.0))?;
        }
    }
    romeo.try_send(&ping("our.test"))?;
    read_until(romeo, "<iq type='result' id='p' from='our.test'/>")?;
    juliet.try_send("<iq type='get' id='p' to='nobody@their.test'><query xmlns='jabber:iq:roster'/></iq>")?;
    read_until(juliet, "<iq type='error' id='p' from='nobody@their.test'/>")
}

/// A node on this server, to which the other server's user subscribes (XEP-0060 6.1, 7.1).
fn check_shared_node(juliet: &mut TestClient, romeo: &mut TestClient) -> Result {
    let set = |id: &str, verb: &str| {
        let pubsub = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{verb}</pubsub>");
        format!("<iq type='set' id='{id}' to='pubsub.our.test'>{pubsub}</iq>")
    };
    juliet.try_send(&set("create", "<create node='weather'/>"))?;
    read_until(juliet, "<iq type='result' id='create' from='pubsub.our.test'/>")?;
    romeo.try_send(&set("subscribe", "<subscribe node='weather' jid='romeo@their.test'/>"))?;
    read_until(romeo, "<iq type='result' id='subscribe' from='pubsub.our.test'/>")?;
    let item = "<item id='noon'><weather xmlns='urn:example:weather'>fair</weather></item>";
    juliet.try_send(&set("publish", &format!("<publish node='weather'>{item}</publish>")))?;
    let items = "<items node='weather'><item id='noon'/></items>";
    read_until(
        romeo,
        &format!("<message from='pubsub.our.test' type='headline'><event>{items}</event></message>"),
    )
}

/// Romeo's client wants notifications of Juliet's tunes, and of nothing else (XEP-0163 4.3.2). It says so in its
/// response to her server's disco request.
fn check_pep_filtering(juliet: &mut TestClient, romeo: &mut TestClient) -> Result {
    romeo.try_send(
        "<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:example:client' \
         ver='unknown'/></presence>",
    )?;
    let request =
        TestElement::parse("<iq type='get'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>")?;
    let request = request.ok_or("half a pattern")?.0;
    loop {
        let stanza = romeo.receive()?;
        if !stanza.matches(&request) {
            continue;
        }
        // His own server also sends this request.
        let from = stanza.attribute("from").unwrap_or_default();
        let id = stanza.attribute("id").unwrap_or_default();
        romeo.try_send(&format!(
            "<iq type='result' to='{from}' id='{id}'><query xmlns='http://jabber.org/protocol/disco#info'>\
             <identity category='client' type='pc'/><feature var='{TUNE}+notify'/></query></iq>"
        ))?;
        if from == "juliet@our.test" {
            break;
        }
    }
    message(romeo, "juliet@our.test", "tell me")?;
    read_until(juliet, "<message from='romeo@their.test/home' type='chat'><body>tell me</body></message>")?;
    for (id, node) in [("mood", "http://jabber.org/protocol/mood"), ("tune", TUNE)] {
        let item = format!("<item id='current'><{id} xmlns='{node}'/></item>");
        juliet.try_send(&format!(
            "<iq type='set' id='{id}'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish \
             node='{node}'>{item}</publish></pubsub></iq>"
        ))?;
        read_until(juliet, &format!("<iq type='result' id='{id}'/>"))?;
    }
    let wanted = format!(
        "<message to='romeo@their.test/home' type='headline'><event><items node='{TUNE}'/></event></message>"
    );
    let wanted = TestElement::parse(&wanted)?.ok_or("half a pattern")?.0;
    loop {
        let stanza = romeo.receive()?;
        if stanza.attribute("type") == Some("headline") {
            return if stanza.matches(&wanted) {
                Ok(())
            } else {
                Err(format!("{stanza} instead of {wanted}"))
            };
        }
    }
}

/// A room on this server. The other server reaches it as a domain of its own (XEP-0045 7.2, 7.4).
fn check_shared_room(juliet: &mut TestClient, romeo: &mut TestClient) -> Result {
    let enter = |nick: &str| {
        format!(
            "<presence to='hall@rooms.our.test/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"
        )
    };
    let say = |body: &str| {
        format!(
            "<message to='hall@rooms.our.test' type='groupchat' id='{body}'><body>{body}</body></message>"
        )
    };
    let said = |nick: &str, body: &str| {
        format!("<message from='hall@rooms.our.test/{nick}' type='groupchat'><body>{body}</body></message>")
    };
    juliet.try_send(&enter("juliet"))?;
    read_until(juliet, "<presence from='hall@rooms.our.test/juliet'/>")?;
    juliet.try_send(&say("before"))?;
    read_until(juliet, &said("juliet", "before"))?;
    romeo.try_send(&enter("romeo"))?;
    read_until(romeo, "<presence from='hall@rooms.our.test/juliet'/>")?;
    read_until(romeo, &said("juliet", "before"))?;
    read_until(juliet, "<presence from='hall@rooms.our.test/romeo'/>")?;
    romeo.try_send(&say("after"))?;
    read_until(juliet, &said("romeo", "after"))?;
    read_until(romeo, &said("romeo", "after"))
}

fn message(client: &mut TestClient, to: &str, body: &str) -> Result {
    client.try_send(&format!("<message to='{to}' type='chat' id='{body}'><body>{body}</body></message>"))
}

/// Reads stanzas until one matches the pattern. An error is a failure, unless it matches or is presence that says
/// that a contact's server is away.
fn read_until(client: &mut TestClient, pattern: &str) -> Result {
    let (wanted, _) = TestElement::parse(pattern)?.ok_or("half a pattern")?;
    let begun = Instant::now();
    while begun.elapsed() < TIMEOUT {
        let stanza = match client.receive() {
            Ok(stanza) => stanza,
            // Another server may need some time.
            Err(error) if error.starts_with("nothing more came") => continue,
            Err(error) => return Err(format!("{error}, waiting for {wanted}")),
        };
        if stanza.matches(&wanted) {
            return Ok(());
        }
        if stanza.attribute("type") == Some("error") && stanza.name != "presence" {
            return Err(format!("{stanza} instead of {wanted}"));
        }
    }
    Err(format!("no {wanted}"))
}
