//! Users of this server chat with users of other servers. They use subscriptions, presence, messages, requests and a
//! room. Each server is killed and started again. The tests run in an isolated network with its own DNS server and
//! certificate authority.

mod bench;
mod causes;
mod components;
mod irc;
mod matrix;
mod outages;
mod peers;
mod rooms;

use bench::{BOOKS, Bench, OURS, Proof, THEIRS};
use peers::Peer;
use std::env;
use std::ffi::OsString;
use std::process::Command;
use std::time::{Duration, Instant};
use stentor_testkit::client::Client;
use stentor_testkit::element::Element;
use stentor_testkit::process::{bound_to_us, built, run};
use stentor_testkit::tools::require;

type Result<T = ()> = std::result::Result<T, String>;

/// This variable passes the path of the server's program to the process in the isolated network.
const INSIDE: &str = "STENTOR_FEDERATION_INSIDE";
/// Only a limit against hanging.
const DEADLINE: Duration = Duration::from_secs(120);
/// The node with the music that somebody listens to (XEP-0118).
const TUNE: &str = "http://jabber.org/protocol/tune";

#[test]
#[ignore = "needs Prosody, namespaces"]
fn users_chat_with_prosody_users() -> Result {
    inside("users_chat_with_prosody_users", "prosody", |bench| {
        // The second Prosody does not support XEP-0198. This server sends pings to it instead.
        let peers = [true, false].map(|is_managed| Peer::Prosody { is_managed });
        story(bench, peers, Proof::Certificate, "certificate")
    })
}

#[test]
#[ignore = "needs Prosody, namespaces"]
fn servers_authenticate_by_dialback() -> Result {
    inside("servers_authenticate_by_dialback", "prosody", |bench| {
        story(bench, [true, false].map(|is_managed| Peer::Prosody { is_managed }), Proof::Dialback, "DNS")
    })
}

/// XEP-0288, on connections that Prosody or this server opened. The second peer has XEP-0198 turned off. With it,
/// Prosody returns messages to their senders if this server is killed before it acknowledges them, though they have
/// arrived.
#[test]
#[ignore = "needs Prosody, namespaces"]
fn one_connection_with_prosody_serves_both_directions() -> Result {
    inside("one_connection_with_prosody_serves_both_directions", "prosody", |bench| {
        story(
            bench,
            [true, false].map(|is_managed| Peer::BothWays { is_managed }),
            Proof::Certificate,
            "certificate",
        )
    })
}

#[test]
#[ignore = "needs Prosody, namespaces"]
fn both_directions_begin_with_dialback() -> Result {
    inside("both_directions_begin_with_dialback", "prosody", |bench| {
        story(bench, [true, false].map(|is_managed| Peer::BothWays { is_managed }), Proof::Dialback, "DNS")
    })
}

#[test]
#[ignore = "needs ejabberd, namespaces"]
fn users_chat_with_ejabberd_users() -> Result {
    inside("users_chat_with_ejabberd_users", "ejabberdctl", |bench| {
        story(bench, [Peer::Ejabberd; 2], Proof::Certificate, "certificate")
    })
}

fn inside(name: &str, server: &str, test: fn(&Bench) -> Result) -> Result {
    inside_with(name, server, &[], test)
}

/// Runs a test in an isolated network. The test starts its own program again there, with these variables.
fn inside_with(
    name: &str,
    server: &str,
    variables: &[(&str, OsString)],
    test: fn(&Bench) -> Result,
) -> Result {
    if let Some(program) = env::var_os(INSIDE) {
        let bench = Bench::start(program.as_ref())?;
        return test(&bench).inspect_err(|error| println!("{error}\n{}", bench.logs()));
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
    let mut inside = bound_to_us("unshare");
    inside.args(network).arg(env::current_exe().map_err(|e| e.to_string())?);
    inside.args(["--exact", &format!("federation::{name}"), "--ignored", "--nocapture"]);
    inside.envs(variables.iter().cloned());
    let ended = inside.env(INSIDE, built("stentor")?).output().map_err(|e| e.to_string())?;
    let printed = String::from_utf8_lossy(&ended.stdout);
    println!("{printed}");
    if printed.contains("running 0 tests") {
        return Err(format!("no test has the name federation::{name}"));
    }
    ended.status.success().then_some(()).ok_or_else(|| String::from_utf8_lossy(&ended.stderr).into_owned())
}

/// The same steps for each kind of server. The first one is replaced by the second during the test. `proved` is the
/// way of authentication that this server reports.
fn story(bench: &Bench, [first, second]: [Peer; 2], proof: Proof, proved: &str) -> Result {
    let mut stentor = bench.stentor(proof)?;
    bench.command(&["user", "add", "--password-stdin", "juliet@our.test"], "secret\n")?;
    let mut other = first.start(bench, proof)?;
    let mut juliet = bench.log_in(OURS, "juliet")?;
    let mut romeo = bench.log_in(THEIRS, "romeo")?;
    they_subscribe(&mut juliet, &mut romeo)?;
    they_chat(&mut juliet, &mut romeo, "first")?;
    let connected = bench.command(&["s2s", "list"], "")?;
    let is_theirs = |line: &&str| line.starts_with(THEIRS.0);
    // Prosody also connects to this server to verify our dialback key, and then sends its stanzas over that
    // connection.
    let is_one = matches!(first, Peer::BothWays { .. }) && proof == Proof::Certificate;
    if (connected.lines().filter(is_theirs).count() == 1) != is_one {
        return Err(format!("not one connection for each direction, or not one for both: {connected}"));
    }
    requests_are_answered(first, &mut juliet, &mut romeo)?;
    they_share_a_room(&mut juliet, &mut romeo)?;
    they_share_a_node(&mut juliet, &mut romeo)?;
    he_gets_what_he_wants(&mut juliet, &mut romeo)?;
    let connections = bench.command(&["s2s", "list"], "")?;
    let lines: Vec<_> = connections.lines().filter(is_theirs).collect();
    if lines.is_empty() || !lines.iter().all(|line| line.contains(proved)) {
        return Err(format!("not all proved by {proved}: {connections}"));
    }
    // An operator closes all connections. The next messages make new ones.
    bench.command(&["s2s", "close", THEIRS.0], "")?;
    they_chat(&mut juliet, &mut romeo, "by new connections")?;
    // A message waits while the other server is down, also when this server is restarted.
    drop(romeo);
    peers::end(first, other)?;
    message(&mut juliet, "romeo@their.test", "while you were away")?;
    juliet.try_send("<iq type='get' id='kept' to='our.test'><ping xmlns='urn:xmpp:ping'/></iq>")?;
    until(&mut juliet, "<iq type='result' id='kept'/>")?;
    drop((juliet, stentor));
    stentor = bench.stentor(proof)?;
    other = second.start_unseen(bench, proof, &stentor)?;
    let mut romeo = bench.log_in(THEIRS, "romeo")?;
    romeo.try_send("<presence/>")?;
    until(
        &mut romeo,
        "<message from='juliet@our.test/home' type='chat'><body>while you were away</body></message>",
    )?;
    let mut juliet = bench.log_in(OURS, "juliet")?;
    they_see_each_other(&mut juliet, &mut romeo)?;
    they_chat(&mut juliet, &mut romeo, "again")?;
    // This server is restarted. The other one must notice that by itself.
    drop((juliet, stentor));
    stentor = bench.stentor(proof)?;
    let mut juliet = bench.log_in(OURS, "juliet")?;
    they_see_each_other(&mut juliet, &mut romeo)?;
    they_chat(&mut juliet, &mut romeo, "at last")?;
    drop((stentor, other));
    Ok(())
}

/// Juliet has come back and Romeo is online. Each sees the other's presence, because the subscriptions were stored.
fn they_see_each_other(juliet: &mut Client, romeo: &mut Client) -> Result {
    juliet.try_send("<presence><status>back</status></presence>")?;
    until(romeo, "<presence from='juliet@our.test/home'><status>back</status></presence>")?;
    until(juliet, "<presence from='romeo@their.test/home'/>")
}

/// RFC 6121 3.1: subscriptions in both directions, and the presence that follows.
fn they_subscribe(juliet: &mut Client, romeo: &mut Client) -> Result {
    for client in [&mut *juliet, &mut *romeo] {
        client.try_send("<iq type='get' id='roster'><query xmlns='jabber:iq:roster'/></iq><presence/>")?;
        until(client, "<iq type='result' id='roster'/>")?;
    }
    juliet.try_send("<presence type='subscribe' to='romeo@their.test'/>")?;
    until(romeo, "<presence type='subscribe' from='juliet@our.test'/>")?;
    romeo.try_send("<presence type='subscribed' to='juliet@our.test'/>")?;
    until(juliet, "<presence from='romeo@their.test/home'/>")?;
    romeo.try_send("<presence type='subscribe' to='juliet@our.test'/>")?;
    until(juliet, "<presence type='subscribe' from='romeo@their.test'/>")?;
    juliet.try_send("<presence type='subscribed' to='romeo@their.test'/>")?;
    until(romeo, "<presence from='juliet@our.test/home'/>")?;
    juliet.try_send("<presence><show>away</show></presence>")?;
    until(romeo, "<presence from='juliet@our.test/home'><show>away</show></presence>")?;
    romeo.try_send("<presence><show>dnd</show></presence>")?;
    until(juliet, "<presence from='romeo@their.test/home'><show>dnd</show></presence>")
}

fn they_chat(juliet: &mut Client, romeo: &mut Client, word: &str) -> Result {
    message(juliet, "romeo@their.test", word)?;
    until(romeo, &format!("<message from='juliet@our.test/home' type='chat'><body>{word}</body></message>"))?;
    message(romeo, "juliet@our.test", word)?;
    until(juliet, &format!("<message from='romeo@their.test/home' type='chat'><body>{word}</body></message>"))
}

fn requests_are_answered(peer: Peer, juliet: &mut Client, romeo: &mut Client) -> Result {
    let ping = |to: &str| format!("<iq type='get' id='p' to='{to}'><ping xmlns='urn:xmpp:ping'/></iq>");
    juliet.try_send(&ping("their.test"))?;
    until(juliet, "<iq type='result' id='p' from='their.test'/>")?;
    // The Unicode and the ASCII spelling of a name are the same domain, though DNS and certificates have only one of
    // them.
    for books in [BOOKS.0, BOOKS.1].into_iter().filter(|_| peer != Peer::Ejabberd) {
        juliet.try_send(&ping(books))?;
        until(juliet, &format!("<iq type='result' id='p' from='{}'/>", BOOKS.0))?;
    }
    romeo.try_send(&ping("our.test"))?;
    until(romeo, "<iq type='result' id='p' from='our.test'/>")?;
    juliet.try_send("<iq type='get' id='p' to='nobody@their.test'><query xmlns='jabber:iq:roster'/></iq>")?;
    until(juliet, "<iq type='error' id='p' from='nobody@their.test'/>")
}

/// A node on this server, to which the other server's user subscribes (XEP-0060 6.1, 7.1).
fn they_share_a_node(juliet: &mut Client, romeo: &mut Client) -> Result {
    let set = |id: &str, verb: &str| {
        let pubsub = format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'>{verb}</pubsub>");
        format!("<iq type='set' id='{id}' to='pubsub.our.test'>{pubsub}</iq>")
    };
    juliet.try_send(&set("create", "<create node='weather'/>"))?;
    until(juliet, "<iq type='result' id='create' from='pubsub.our.test'/>")?;
    romeo.try_send(&set("subscribe", "<subscribe node='weather' jid='romeo@their.test'/>"))?;
    until(romeo, "<iq type='result' id='subscribe' from='pubsub.our.test'/>")?;
    let item = "<item id='noon'><weather xmlns='urn:example:weather'>fair</weather></item>";
    juliet.try_send(&set("publish", &format!("<publish node='weather'>{item}</publish>")))?;
    let items = "<items node='weather'><item id='noon'/></items>";
    until(romeo, &format!("<message from='pubsub.our.test' type='headline'><event>{items}</event></message>"))
}

/// Romeo's client wants to know what Juliet listens to, and nothing else about her (XEP-0163 4.3.2). It says so when
/// her server asks.
fn he_gets_what_he_wants(juliet: &mut Client, romeo: &mut Client) -> Result {
    romeo.try_send(
        "<presence><c xmlns='http://jabber.org/protocol/caps' hash='sha-1' node='urn:example:client' \
         ver='unknown'/></presence>",
    )?;
    let question =
        Element::read("<iq type='get'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>")?;
    let question = question.ok_or("half a pattern")?.0;
    loop {
        let asked = romeo.receive()?;
        if !asked.fits(&question) {
            continue;
        }
        // His own server asks too.
        let (from, id) =
            (asked.attribute("from").unwrap_or_default(), asked.attribute("id").unwrap_or_default());
        romeo.try_send(&format!(
            "<iq type='result' to='{from}' id='{id}'><query xmlns='http://jabber.org/protocol/disco#info'>\
             <identity category='client' type='pc'/><feature var='{TUNE}+notify'/></query></iq>"
        ))?;
        if from == "juliet@our.test" {
            break;
        }
    }
    message(romeo, "juliet@our.test", "tell me")?;
    until(juliet, "<message from='romeo@their.test/home' type='chat'><body>tell me</body></message>")?;
    for (id, node) in [("mood", "http://jabber.org/protocol/mood"), ("tune", TUNE)] {
        let item = format!("<item id='current'><{id} xmlns='{node}'/></item>");
        juliet.try_send(&format!(
            "<iq type='set' id='{id}'><pubsub xmlns='http://jabber.org/protocol/pubsub'><publish \
             node='{node}'>{item}</publish></pubsub></iq>"
        ))?;
        until(juliet, &format!("<iq type='result' id='{id}'/>"))?;
    }
    let wanted = format!(
        "<message to='romeo@their.test/home' type='headline'><event><items node='{TUNE}'/></event></message>"
    );
    let wanted = Element::read(&wanted)?.ok_or("half a pattern")?.0;
    loop {
        let came = romeo.receive()?;
        if came.attribute("type") == Some("headline") {
            return if came.fits(&wanted) { Ok(()) } else { Err(format!("{came} instead of {wanted}")) };
        }
    }
}

/// A room on this server. The other server reaches it as a domain of its own (XEP-0045 7.2, 7.4).
fn they_share_a_room(juliet: &mut Client, romeo: &mut Client) -> Result {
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
    until(juliet, "<presence from='hall@rooms.our.test/juliet'/>")?;
    juliet.try_send(&say("before"))?;
    until(juliet, &said("juliet", "before"))?;
    romeo.try_send(&enter("romeo"))?;
    until(romeo, "<presence from='hall@rooms.our.test/juliet'/>")?;
    until(romeo, &said("juliet", "before"))?;
    until(juliet, "<presence from='hall@rooms.our.test/romeo'/>")?;
    romeo.try_send(&say("after"))?;
    until(juliet, &said("romeo", "after"))?;
    until(romeo, &said("romeo", "after"))
}

fn message(client: &mut Client, to: &str, body: &str) -> Result {
    client.try_send(&format!("<message to='{to}' type='chat' id='{body}'><body>{body}</body></message>"))
}

/// Reads stanzas until one matches the pattern. An error is a failure, unless it matches or is presence that says
/// that a contact's server is away.
fn until(client: &mut Client, pattern: &str) -> Result {
    let (wanted, _) = Element::read(pattern)?.ok_or("half a pattern")?;
    let begun = Instant::now();
    while begun.elapsed() < DEADLINE {
        let came = match client.receive() {
            Ok(came) => came,
            // Another server may need some time.
            Err(error) if error.starts_with("nothing more came") => continue,
            Err(error) => return Err(format!("{error}, waiting for {wanted}")),
        };
        if came.fits(&wanted) {
            return Ok(());
        }
        if came.attribute("type") == Some("error") && came.name != "presence" {
            return Err(format!("{came} instead of {wanted}"));
        }
    }
    Err(format!("no {wanted}"))
}
