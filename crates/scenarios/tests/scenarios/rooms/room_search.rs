//! Search for rooms, and their pictures: XEP-0433, XEP-0486.

use super::{A, B, C, R, refused, room};
use stentor_scenarios::Scenario;

const SERVICE: &str = "rooms.a.example";

/// The names of the rooms that were found, or the condition of the error.
fn finds(scenario: &mut Scenario, fields: &[(&str, &str)], set: &str) -> String {
    let field = |(name, value): &(&str, &str)| format!("<field var='{name}'><value>{value}</value></field>");
    let form: String = fields.iter().map(field).collect();
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{form}</x>{set}");
    let search = format!("<search xmlns='urn:xmpp:channel-search:0:search'>{form}</search>");
    scenario.take(B);
    scenario.sends(B, &format!("<iq type='get' id='s' to='{SERVICE}'>{search}</iq>"));
    let got = scenario.take(B).concat();
    let errors = [
        "conflicting-fields",
        "no-search-conditions",
        "invalid-search-terms",
        "invalid-sort-key",
        "item-not-found",
    ];
    if let Some(error) = errors.into_iter().find(|error| got.contains(error)) {
        return error.to_owned();
    }
    let found = got.split("<item address='").skip(1);
    found.map(|item| item.split('@').next().expect("an address")).collect::<Vec<_>>().join(" ")
}

/// A destroyed room is unlisted even if it is destroyed in the same millisecond in which it was configured.
#[test]
fn destroyed_room_is_not_found() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.sends(A, &super::join("ann"));
    super::configures(&mut scenario, A, &[("roomname", "Wine")]);
    assert_eq!(finds(&mut scenario, &[("q", "wine")], ""), "coven");
    let destroy = "<query xmlns='http://jabber.org/protocol/muc#owner'><destroy/></query>";
    scenario.sends(A, &format!("<iq type='set' id='q' to='{R}'>{destroy}</iq>"));
    assert_eq!(finds(&mut scenario, &[("q", "wine")], ""), "");
}

#[test]
fn rooms_are_found_by_words() {
    let mut scenario = Scenario::online(&[A, B]);
    for (room, name, description, is_public) in [
        ("cave", "The Cave", "dark and wet", "1"),
        ("garden", "Roses", "a dark red", "1"),
        ("cellar", "Wine", "dark", "0"),
    ] {
        scenario.sends(A, &super::join("ann").replace("coven", room));
        let fields = [("roomname", name), ("roomdesc", description), ("publicroom", is_public)];
        let before = scenario.take(A);
        let after = R.replace("coven", room);
        assert!(!before.is_empty());
        super::configures_at(&mut scenario, A, &after, &fields);
    }
    let set = |inner: &str| format!("<set xmlns='http://jabber.org/protocol/rsm'>{inner}</set>");
    let by_address = ("key", "{urn:xmpp:channel-search:0:order}address");
    for (fields, page, expected) in [
        (&[("q", "dark"), by_address][..], "", "cave garden"),
        (&[("q", "DARK red"), by_address], "", "garden"),
        (&[("q", "cave")], "", "cave"),
        (&[("q", "cave"), ("sinname", "0"), ("sinaddress", "0")], "", ""),
        (&[("all", "1"), by_address], "<max>1</max>", "cave"),
        (&[("all", "1"), by_address], "<max>1</max><after>cave@rooms.a.example</after>", "garden"),
        (&[("all", "1"), by_address], "<after>gone@rooms.a.example</after>", ""),
        (&[("q", "dark"), by_address], "<after>dome@rooms.a.example</after>", "garden"),
        (&[("q", "dark"), by_address], "<max>1</max><before/>", "garden"),
        (&[("q", "ark"), by_address], "", "cave garden"),
        (&[("all", "1"), ("types", "xep-0369")], "", ""),
        (&[("all", "1"), ("q", "x")], "", "conflicting-fields"),
        (&[], "", "no-search-conditions"),
        (&[("q", "")], "", "no-search-conditions"),
        (&[("q", "   ")], "", "invalid-search-terms"),
        (&[("q", "x"), ("key", "colour")], "", "invalid-sort-key"),
    ] {
        assert_eq!(finds(&mut scenario, fields, &set(page)), expected, "{fields:?} {page}");
    }
    scenario.sends(
        B,
        &format!(
            "<iq type='get' id='s' to='{SERVICE}'><search xmlns='urn:xmpp:channel-search:0:search'/></iq>"
        ),
    );
    scenario.assert_received(B, &["<iq …<search …<field var='q' type='text-single' …"]);
}

/// A room with a picture publishes its hash. Occupants are notified of a change.
#[test]
fn room_picture_is_published() {
    let mut scenario = room(&[], &[(B, "bob")]);
    let card = |inner: &str| format!("<vCard xmlns='vcard-temp'>{inner}</vCard>");
    let request = |kind: &str, inner: &str| format!("<iq type='{kind}' id='q' to='{R}'>{}</iq>", card(inner));
    let photo = "<PHOTO><TYPE>image/png</TYPE><BINVAL>YWJj</BINVAL></PHOTO>";
    let hash = "a9993e364706816aba3e25717850c26c9cd0d89d";
    scenario.sends(B, &request("set", photo));
    scenario.assert_received(B, &[&refused(B, "forbidden")]);
    let has_hash = |scenario: &mut Scenario| {
        scenario.sends(B, &super::discovers_room());
        let got = scenario.take(B).concat();
        assert_eq!(got.contains(hash), got.contains("muc#roominfo_avatarhash"), "{got}");
        got.contains(hash)
    };
    assert!(!has_hash(&mut scenario));
    scenario.sends(A, &request("set", photo));
    let shown = format!("from='{R}'><x xmlns='vcard-temp:x:update'><photo>{hash}</photo></x></presence>");
    scenario.assert_received(
        B,
        &["<message …<status code='104'/></x></message>", &format!("<presence …{shown}")],
    );
    scenario.sends(C, &super::join("carol"));
    // XEP-0045 7.1: it is sent after the subject, like other updates.
    let got = scenario.take(C);
    assert!(got[got.len() - 2].contains("<subject/>") && got[got.len() - 1].contains(&shown), "{got:#?}");
    scenario.clear();
    scenario.room_dies(R);
    assert!(has_hash(&mut scenario));
    scenario.sends(B, &request("get", ""));
    scenario
        .assert_received(B, &[&format!("<iq to='{B}' from='{R}' type='result' id='q'>{}</iq>", card(photo))]);
    scenario.sends(A, &request("set", ""));
    let none = format!("<presence …from='{R}'><x xmlns='vcard-temp:x:update'><photo/></x></presence>");
    scenario.assert_received(B, &["<message …<status code='104'/></x></message>", &none]);
    assert!(!has_hash(&mut scenario));
    // Without a picture, the room sends no presence.
    scenario.sends(A, &request("set", "<FN>Coven</FN>"));
    scenario.assert_received(B, &["<message …<status code='104'/></x></message>"]);
    super::configures(&mut scenario, A, &[("avatarpresence", "0")]);
    scenario.clear();
    scenario.sends(A, &request("set", photo));
    scenario.assert_received(B, &["<message …<status code='104'/></x></message>"]);
    scenario.sends(A, &request("set", ""));
    scenario.clear();
    scenario.sends(B, &request("get", ""));
    scenario.assert_received(B, &["<iq …type='result' id='q'><vCard xmlns='vcard-temp'/></iq>"]);
}
