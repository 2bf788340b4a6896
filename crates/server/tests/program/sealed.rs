//! A reload seals the domains of a profile, while their users are online.

use stentor_testkit::checked::{CheckedServer, address};
use stentor_testkit::client::{TestClient, send_iq};

use crate::domains::{PROFILE, add, assert_succeeds, change_file, stop};

const JULIET: &str = "juliet@example.org";
const TINA: &str = "tina@shop.example";
const TOM: &str = "tom@outlet.example";
const CARD: &str = "<vCard xmlns='vcard-temp'><FN>A name</FN></vCard>";
const JOIN: &str =
    "<presence to='lounge@rooms.example.org/tina'><x xmlns='http://jabber.org/protocol/muc'/></presence>";

fn reads_profile(client: &mut TestClient, of: &str) -> bool {
    send_iq(client, of, "get", "<vCard xmlns='vcard-temp'/>").contains("A name")
}

#[test]
fn reload_seals_the_domains_of_a_profile() {
    let server = CheckedServer::start(&[]);
    change_file(&server, |text| text + PROFILE);
    assert_succeeds(&server, "reload");
    add(&server, "shop.example", "--tenant shop");
    add(&server, "outlet.example", "--tenant shop");
    let [mut juliet, mut tina, mut tom] = [JULIET, TINA, TOM].map(|account| {
        server.ensure_account(account);
        let mut client = TestClient::online(&server, address("sealed"), &format!("{account}/a"));
        send_iq(&mut client, "", "set", CARD);
        client
    });
    assert_succeeds(&server, &format!("user befriend {JULIET} {TINA}"));
    assert_succeeds(&server, &format!("room create lounge@rooms.example.org --owner {JULIET}"));
    tina.send(JOIN);
    tina.read_until("code='110'");
    assert!(reads_profile(&mut juliet, TINA) && reads_profile(&mut tina, JULIET));

    change_file(&server, |text| text + "sealed = true\n");
    assert_succeeds(&server, "reload");
    tina.send("<presence><status>Sealed</status></presence>");
    assert!(tina.read_until("code='110'").contains("type='unavailable'"));
    let seen = juliet.read_until("type='unavailable'") + &juliet.read_until(">");
    assert!(seen.contains(TINA) && !seen.contains("Sealed"), "{seen}");
    assert!(!reads_profile(&mut juliet, TINA) && !reads_profile(&mut tina, JULIET));
    juliet.send(&format!("<presence type='subscribe' to='{TOM}'/>"));
    juliet.read_until("<forbidden");
    tina.send(JOIN);
    tina.read_until("<forbidden");
    assert!(reads_profile(&mut tom, TINA), "the domains of one tenant stay together");
    stop(server);
}
