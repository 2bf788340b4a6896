//! Settings of a host, and those of its logins.

use stentor_testkit::certificates::Certified;
use stentor_testkit::checked::{PASSWORD, address, external, wait_for};
use stentor_testkit::client::{Client, SASL, TlsSetup, ask};
use stentor_testkit::scram::{self, Binding};

use super::{Live, Row};

pub(super) const ROWS: &[Row] = &[
    ("host.client_authorities", "'example.net.crt'", |live| !knows_certificate(live)),
    ("host.client_common_names", "true", knows_common_name),
    ("host.registration", "'off'", |live| !live.stranger("registration").1.contains("features/iq-register")),
    ("host.users_invite", "true", invitation_has_an_account),
    ("host.anonymous", "true", guest_is_served),
    ("host.refuse_lookalikes", "true", lookalike_is_refused),
    ("host.removed_name_days", "0", removed_name_is_free),
    ("host.room_creators", "'operator'", |live| !creates_room(live)),
    ("host.lock_new_rooms", "false", new_room_is_open),
    ("host.mechanisms", "['PLAIN', 'SCRAM-SHA-1']", |live| {
        !live.stranger("own").1.contains(">SCRAM-SHA-512<")
    }),
    ("host.contact.abuse", CONTACT, |live| is_contact(live, "abuse")),
    ("host.contact.admin", CONTACT, |live| is_contact(live, "admin")),
    ("host.contact.feedback", CONTACT, |live| is_contact(live, "feedback")),
    ("host.contact.sales", CONTACT, |live| is_contact(live, "sales")),
    ("host.contact.security", CONTACT, |live| is_contact(live, "security")),
    ("host.contact.status", CONTACT, |live| is_contact(live, "status")),
    ("host.contact.support", CONTACT, |live| is_contact(live, "support")),
    ("tls.version_min", "'1.3'", refuses_tls_1_2),
    ("auth.mechanisms", "['PLAIN']", |live| !live.stranger("mechanisms").1.contains(">SCRAM-SHA-256<")),
    ("auth.scram_iterations", "11_000", |live| iterations_of_new_password(live) == "11000"),
    ("auth.password_length_min", "12", |live| {
        !live
            .server
            .command(&["user", "passwd", "away@example.org", "--password", "too short"])
            .status
            .success()
    }),
    ("auth.attempts_max", "1", one_failure_ends_the_stream),
    ("log.filter", "'warn,stentor=debug'", logs_details),
];

const CONTACT: &str = "['mailto:people@example.org']";

fn knows_certificate(live: &Live) -> bool {
    logs_in(live, live.server.authority().user(&["juliet@example.org"], |_| {}))
}

fn knows_common_name(live: &Live) -> bool {
    logs_in(
        live,
        live.server
            .authority()
            .user(&[], |it| it.distinguished_name.push(rcgen::DnType::CommonName, "juliet")),
    )
}

fn logs_in(live: &Live, certified: Certified) -> bool {
    let certificate = Some((certified.certificate, certified.key));
    let setup = TlsSetup { certificate, ..TlsSetup::new("example.org") };
    external(&live.server, address("live certificate"), &setup, "example.org", "").is_ok()
}

fn invitation_has_an_account(live: &Live) -> bool {
    let invite = "<command xmlns='http://jabber.org/protocol/commands' node='urn:xmpp:invite#invite' action='execute'/>";
    let invitation = ask(&mut live.juliet("invites"), "example.org", "set", invite);
    assert!(invitation.contains("?roster;preauth="), "{invitation}");
    invitation.contains(";ibr=y")
}

fn guest_is_served(live: &Live) -> bool {
    let log_in = |place: &str| {
        let (mut guest, features) = live.stranger(place);
        if !features.contains("<mechanism>ANONYMOUS</mechanism>") {
            return None;
        }
        guest.send(&format!("<auth xmlns='{SASL}' mechanism='ANONYMOUS'/>"));
        scram::answer(&mut guest).unwrap();
        guest.open();
        guest.until("</stream:features>");
        Some(guest)
    };
    let Some(mut guest) = log_in("guest") else { return false };
    let bound = guest.bind("a");
    // The page of a web chat is loaded again. The guest logs in with another address, and keeps the first one.
    let stream = guest.enable();
    guest.cut();
    let mut guest = log_in("guest again").unwrap();
    guest.send(&format!("<resume xmlns='urn:xmpp:sm:3' h='0' previd='{stream}'/>"));
    guest.until("<resumed ");
    let jid = bound.split_once("<jid>").unwrap().1.split_once("</jid>").unwrap().0;
    guest.talk_to_itself(jid);
    jid.contains("@example.org/")
}

/// Registers an account on a new connection, and removes it again. Returns whether the server allowed it.
pub(super) fn registers(live: &Live, place: &str, name: &str) -> bool {
    let (mut client, _) = live.stranger(place);
    client.send(&format!(
        "<iq type='set' id='reg'><query xmlns='jabber:iq:register'><username>{name}</username>\
         <password>{PASSWORD}</password></query></iq>"
    ));
    let answer = client.until("id='reg'");
    let is_registered = answer.contains("type='result'");
    if is_registered {
        let removed = live.server.command(&["user", "remove", &format!("{name}@example.org")]);
        assert!(removed.status.success());
    }
    is_registered
}

/// Juliet enters a room that does not exist. If she creates it, it ends when she leaves.
fn creates_room(live: &Live) -> bool {
    let mut juliet = live.juliet("creates");
    let to = "to='new@rooms.example.org/juliet'";
    juliet.send(&format!("<presence {to}><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    let answer = juliet.until("</presence>");
    juliet.send(&format!("<presence type='unavailable' {to}/>"));
    juliet.settle();
    live.server.keeps("new@rooms.example.org");
    answer.contains("code='201'")
}

/// Juliet creates a room and does not configure it. Then Romeo tries to enter.
fn new_room_is_open(live: &Live) -> bool {
    let mut people = [("juliet", live.juliet("creates")), ("romeo", live.romeo())];
    let mut answer = String::new();
    for (name, client) in &mut people {
        client.send(&format!("<presence to='bots@rooms.example.org/{name}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
        answer = client.until("</presence>");
    }
    for (name, client) in &mut people {
        client.send(&format!("<presence type='unavailable' to='bots@rooms.example.org/{name}'/>"));
        client.settle();
    }
    live.server.keeps("bots@rooms.example.org");
    !answer.contains("<item-not-found")
}

fn lookalike_is_refused(live: &Live) -> bool {
    !registers(live, "lookalike", "ju1iet")
}

fn removed_name_is_free(live: &Live) -> bool {
    live.server.account("again@example.org");
    assert!(live.server.command(&["user", "remove", "again@example.org"]).status.success());
    registers(live, "again", "again")
}

fn is_contact(live: &Live, kind: &str) -> bool {
    let query = "<query xmlns='http://jabber.org/protocol/disco#info'/>";
    let info = ask(&mut live.juliet("asks"), "example.org", "get", query);
    let field = info.split_once(&format!("{kind}-addresses"));
    field
        .is_some_and(|(_, rest)| rest.split("</field>").next().unwrap().contains("mailto:people@example.org"))
}

fn refuses_tls_1_2(live: &Live) -> bool {
    const TLS12: &[&rustls::SupportedProtocolVersion] = &[&rustls::version::TLS12];
    let setup = TlsSetup { versions: TLS12, ..TlsSetup::new("example.org") };
    Client::direct(&live.server, address("live TLS"), &setup).is_err()
}

/// The number of rounds that the server tells a client.
fn iterations_of_new_password(live: &Live) -> String {
    let changed = live.server.command(&["user", "passwd", "away@example.org", "--password", PASSWORD]);
    assert!(changed.status.success());
    let (mut client, _) = live.stranger("iterations");
    let challenge = scram::begin(&mut client, "SCRAM-SHA-256", "away", &Binding::None).unwrap();
    challenge.split(',').find_map(|field| field.strip_prefix("i=")).unwrap().to_owned()
}

fn one_failure_ends_the_stream(live: &Live) -> bool {
    let (mut client, _) = live.stranger("attempts");
    client.send(&format!("<auth xmlns='{SASL}' mechanism='PLAIN'>!!!!</auth>"));
    let _ = client.send_bytes(b"</stream:stream>");
    client.rest().contains("<policy-violation")
}

/// The server logs at the level `debug` that it cannot reach another one.
fn logs_details(live: &Live) -> bool {
    let reloads = || live.server.log().iter().filter(|line| line.contains("reloaded the conf")).count();
    let (lines, before) = (live.server.log().len(), reloads());
    live.server.command(&["s2s", "check", "capulet.example"]);
    // This line follows those of the attempt.
    assert!(live.server.command(&["reload"]).status.success());
    wait_for("the log", || reloads() > before);
    live.server.log()[lines..].iter().any(|line| line.contains("\"DEBUG\""))
}
