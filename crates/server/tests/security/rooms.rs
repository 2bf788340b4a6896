//! Actions and information that a room must deny to its occupants and to outsiders.

use crate::SecurityCase;
use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::{TestClient, send_iq};

pub(crate) const ROWS: &[SecurityCase] = &[
    ("S120 S121 S122 powers that somebody does not have", privileges),
    ("S123 addresses in a semi-anonymous room", addresses),
    ("S124 requests from outside the room", outsiders),
    ("S125 S126 false names and false standing", forged_room_elements),
    ("S127 S128 closed doors and endless history", entry_restrictions),
    ("S130 retraction of somebody else's message", retraction),
];

const MUC: &str = "http://jabber.org/protocol/muc";

/// A room with an owner and some settings. The operator creates it, so it has no occupants.
fn room(server: &CheckedServer, name: &str, settings: &[&str]) -> String {
    let room = format!("{name}@rooms.example.org");
    let owner = format!("owner-{name}@example.org");
    server.ensure_account(&owner);
    run(server, &["create", &room, "--owner", &owner]);
    if !settings.is_empty() {
        run(server, &[&["change", &room], settings].concat());
    }
    server.allow_loaded(&room);
    room
}

fn run(server: &CheckedServer, arguments: &[&str]) {
    let output = server.command(&[&["room"], arguments].concat());
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

/// A client of an account whose name says its role in the test.
fn user(server: &CheckedServer, part: &str, room: &str) -> TestClient {
    let name = room.split('@').next().unwrap();
    let account = format!("{part}-{name}@example.org");
    server.ensure_account(&account);
    TestClient::online(server, address(name), &format!("{account}/a"))
}

/// Joins the room. Returns everything up to the subject, which ends each join (XEP-0045 7.1).
fn enter(client: &mut TestClient, room: &str, nickname: &str) -> String {
    client.send(&format!("<presence to='{room}/{nickname}'><x xmlns='{MUC}'/></presence>"));
    client.read_until("<subject")
}

fn assert_rejected(what: &str, response: &str) {
    assert!(response.contains("type='error'"), "{what}: {response}");
}

fn privileges(server: &CheckedServer) {
    let room = &room(server, "powers", &[]);
    let people = ["owner", "admin", "member", "guest"];
    let mut clients = people.map(|part| user(server, part, room));
    for (part, affiliation) in [("admin", "admin"), ("member", "member")] {
        run(server, &["affiliate", room, &format!("{part}-powers@example.org"), affiliation]);
    }
    for (client, part) in clients.iter_mut().zip(people) {
        enter(client, room, part);
    }
    let before = server.run_json(&["room", "show", room]);
    let admin = |item: &str| format!("<query xmlns='{MUC}#admin'><item {item}/></query>");
    let jid = |part: &str| format!("jid='{part}-powers@example.org'");
    let destroy = format!("<query xmlns='{MUC}#owner'><destroy/></query>");
    let form = format!("<query xmlns='{MUC}#owner'/>");
    let open = format!(
        "<query xmlns='{MUC}#owner'><x xmlns='jabber:x:data' type='submit'><field var='FORM_TYPE'>\
         <value>{MUC}#roomconfig</value></field><field var='muc#roomconfig_whois'><value>anyone</value></field></x></query>"
    );
    let [owner, admin_, member, guest] = [0, 1, 2, 3];
    let attempts = [
        (guest, "get", admin("affiliation='owner'")),
        (guest, "get", admin("affiliation='member'")),
        (guest, "get", admin("affiliation='outcast'")),
        (member, "get", admin("affiliation='outcast'")),
        (guest, "set", admin(&format!("affiliation='owner' {}", jid("guest")))),
        (guest, "set", admin("role='moderator' nick='guest'")),
        (member, "set", admin("role='none' nick='guest'")),
        (member, "set", admin(&format!("affiliation='none' {}", jid("admin")))),
        (admin_, "set", admin(&format!("affiliation='owner' {}", jid("admin")))),
        (admin_, "set", admin(&format!("affiliation='admin' {}", jid("member")))),
        (admin_, "set", admin(&format!("affiliation='outcast' {}", jid("owner")))),
        (admin_, "set", admin("role='none' nick='owner'")),
        (admin_, "set", admin("role='participant' nick='owner'")),
        (owner, "set", admin(&format!("affiliation='member' {}", jid("owner")))),
        (admin_, "get", form),
        (admin_, "set", open),
        (admin_, "set", destroy.clone()),
        (guest, "set", destroy),
    ];
    for (who, kind, payload) in attempts {
        assert_rejected(
            &format!("{} {kind} {payload}", people[who]),
            &send_iq(&mut clients[who], room, kind, &payload),
        );
    }
    assert_eq!(server.run_json(&["room", "show", room]), before, "nothing has changed");
}

/// In a semi-anonymous room, the default, only moderators see real addresses.
fn addresses(server: &CheckedServer) {
    let room = &room(server, "masked", &[]);
    let mut hidden = user(server, "hidden", room);
    let mut watcher = user(server, "watcher", room);
    let mut seen = enter(&mut watcher, room, "watcher");
    enter(&mut hidden, room, "mask");
    seen += &watcher.read_until("/mask");
    hidden.send(&format!("<message type='groupchat' to='{room}'><body>in public</body></message>"));
    seen += &watcher.read_until("in public");
    hidden.send(&format!("<message type='chat' to='{room}/watcher'><body>in private</body></message>"));
    seen += &watcher.read_until("in private");
    hidden.send(&format!("<presence to='{room}/hood'><show>away</show></presence>"));
    seen += &watcher.read_until("hood");
    seen += &watcher.sync();
    seen += &send_iq(&mut watcher, room, "get", "<query xmlns='http://jabber.org/protocol/disco#items'/>");
    seen += &send_iq(&mut watcher, room, "get", "<query xmlns='urn:xmpp:mam:2'/>");
    // The message cannot be delivered. The error names only the occupant.
    watcher.send(&format!("<message type='chat' to='{room}/mask'><body>too late</body></message>"));
    seen += &watcher.read_until("type='error'");
    hidden.send(&format!("<presence type='unavailable' to='{room}/hood'/>"));
    seen += &watcher.read_until("type='unavailable'");
    seen += &watcher.sync();
    assert!(!seen.contains("hidden-masked"), "{seen}");
}

fn outsiders(server: &CheckedServer) {
    let room = &room(server, "inside", &["membersonly=1"]);
    let mut member = user(server, "owner", room);
    enter(&mut member, room, "owner");
    let mut outsider = user(server, "outsider", room);
    outsider.send(&format!("<message type='groupchat' id='m' to='{room}'><body>let me in</body></message>"));
    let response = outsider.read_until("</message>");
    assert!(response.contains("type='error'") && response.contains("<not-acceptable"), "{response}");
    outsider.send(&format!("<message type='chat' id='m' to='{room}/owner'><body>let me in</body></message>"));
    assert_rejected("a private message", &outsider.read_until("</message>"));
    outsider.send(&format!("<message type='groupchat' id='m' to='{room}'><subject>mine</subject></message>"));
    assert_rejected("a subject", &outsider.read_until("</message>"));
    outsider.send(&format!("<presence type='probe' to='{room}/owner'/><presence type='probe' to='{room}'/>"));
    for payload in ["<query xmlns='urn:xmpp:mam:2'/>".to_owned(), format!("<query xmlns='{MUC}#owner'/>")] {
        let kind = if payload.contains("mam") { "set" } else { "get" };
        assert_rejected(&payload, &send_iq(&mut outsider, room, kind, &payload));
    }
    let rest = outsider.sync();
    assert!(!rest.contains("owner-inside") && !rest.contains("<show"), "{rest}");
    let rest = member.sync();
    assert!(!rest.contains("let me in") && !rest.contains("mine"), "{rest}");
}

/// The room removes elements that only the room itself may send.
fn forged_room_elements(server: &CheckedServer) {
    let room = &room(server, "forged", &[]);
    let mut victim = user(server, "victim", room);
    enter(&mut victim, room, "victim");
    let mut mallory = user(server, "mallory", room);
    for nickname in [" ", "victim"] {
        mallory.send(&format!("<presence to='{room}/{nickname}'><x xmlns='{MUC}'/></presence>"));
        assert_rejected(nickname, &mallory.read_until("</presence>"));
    }
    let forged = format!(
        "<x xmlns='{MUC}#user'><item affiliation='owner' role='moderator' jid='king@example.org'/><status code='104'/></x>"
    );
    mallory.send(&format!("<presence to='{room}/mallory'><x xmlns='{MUC}'/>{forged}</presence>"));
    mallory.read_until("<subject");
    mallory.send(&format!("<message type='groupchat' to='{room}'><body>obey</body>{forged}</message>"));
    let seen = victim.read_until("obey") + &victim.read_until("</message>");
    let occupant = format!("{room}/mallory");
    assert!(seen.contains(&occupant), "{seen}");
    for forged in ["king@example.org", "affiliation='owner'", "code='104'"] {
        assert!(!seen.contains(forged), "{forged}: {seen}");
    }
}

fn entry_restrictions(server: &CheckedServer) {
    let room = &room(server, "doors", &["passwordprotectedroom=1", "roomsecret=sesame"]);
    let mut guest = user(server, "guest", room);
    let mut try_join = |x: &str| {
        guest.send(&format!("<presence to='{room}/guest'><x xmlns='{MUC}'>{x}</x></presence>"));
        guest.read_until("</presence>")
    };
    for wrong in ["", "<password/>", "<password>Sesame</password>", "<password>sesam</password>"] {
        let response = try_join(wrong);
        assert!(response.contains("<not-authorized"), "{wrong}: {response}");
    }
    // An invalid limit for the history is refused or ignored.
    for history in
        ["maxstanzas='99999999999999999999999'", "maxchars='-1'", "seconds='1e99'", "since='yesterday'"]
    {
        let response = try_join(&format!("<password>sesame</password><history {history}/>"));
        assert!(response.contains("type='error'") || response.contains("/guest"), "{history}: {response}");
    }
    drop(guest);
    run(server, &["change", room, "passwordprotectedroom=0", "membersonly=1"]);
    let mut outsider = user(server, "stranger", room);
    outsider.send(&format!("<presence to='{room}/stranger'><x xmlns='{MUC}'/></presence>"));
    let response = outsider.read_until("</presence>");
    assert!(response.contains("<registration-required"), "{response}");
    run(server, &["change", room, "membersonly=0"]);
    run(server, &["affiliate", room, "stranger-doors@example.org", "outcast"]);
    outsider.send(&format!("<presence to='{room}/stranger'><x xmlns='{MUC}'/></presence>"));
    let response = outsider.read_until("</presence>");
    assert!(response.contains("<forbidden"), "{response}");
}

fn retraction(server: &CheckedServer) {
    let room = &room(server, "said", &[]);
    let mut author = user(server, "author", room);
    enter(&mut author, room, "author");
    author.send(&format!("<message type='groupchat' id='1' to='{room}'><body>it stays</body></message>"));
    let received = author.read_until("it stays") + &author.read_until("</message>");
    let id = received.rsplit("urn:xmpp:sid:0").next().unwrap();
    let id = id.split(" id='").nth(1).or_else(|| received.split("stanza-id id='").nth(1)).unwrap();
    let id = id.split('\'').next().unwrap();
    let mut mallory = user(server, "mallory", room);
    enter(&mut mallory, room, "mallory");
    let retract = "<retract xmlns='urn:xmpp:message-retract:1'/>";
    let moderate = format!("<moderate xmlns='urn:xmpp:message-moderate:1' id='{id}'>{retract}</moderate>");
    assert_rejected("moderation by a participant", &send_iq(&mut mallory, room, "set", &moderate));
    // A retraction by another person has no effect on the message that it names.
    mallory.send(&format!(
        "<message type='groupchat' to='{room}'><retract xmlns='urn:xmpp:message-retract:1' id='{id}'/>\
         <body>gone</body></message>"
    ));
    mallory.read_until("gone");
    mallory.send(&format!("<iq type='set' id='asked' to='{room}'><query xmlns='urn:xmpp:mam:2'/></iq>"));
    let archive = mallory.read_until("<fin");
    assert!(archive.contains("it stays"), "{archive}");
}
