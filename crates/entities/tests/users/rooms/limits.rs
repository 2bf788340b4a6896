//! Limits of rooms are above ordinary use, and an error names the limit that was reached.

use super::{A, B, R, administers, discovers_room, join, room};

#[test]
fn all_invitations_are_sent_or_none() {
    for (count, members) in [(60, 60), (501, 0)] {
        let mut scene = room(&[("membersonly", "1")], &[]);
        (0..members).for_each(|number| scene.account(&format!("{number}@a.example")));
        let invites: String = (0..count).map(|number| format!("<invite to='{number}@a.example'/>")).collect();
        let x = format!("<x xmlns='http://jabber.org/protocol/muc#user'>{invites}</x>");
        scene.sends(A, &format!("<message to='{R}'>{x}</message>"));
        let is_refused = scene.take(A).concat().contains("The limit of invitations in a message is 500.");
        administers(&mut scene, A, "get", "<item affiliation='member'/>");
        assert_eq!((scene.take(A).concat().matches("<item ").count(), is_refused), (members, members == 0));
    }
}

#[test]
fn nicknames_of_phones_can_enter() {
    for (nick, shown) in [("Ann · work", "Ann · work"), ("Ann \u{2764}\u{fe0f}", "Ann \u{2764}")] {
        let mut scene = room(&[], &[]);
        scene.sends(B, &join(nick));
        scene.gets(A, &[&format!("<presence …from='{R}/{shown}'>…")]);
    }
}

#[test]
fn forms_have_what_clients_look_for() {
    let mut scene = room(&[("roomname", "Coven")], &[]);
    scene.sends(B, &discovers_room());
    scene.gets(B, &["<iq …<field var='muc#roomconfig_roomname'><value>Coven</value>…"]);
    scene.sends(B, &format!("<iq type='get' id='r' to='{R}'><query xmlns='jabber:iq:register'/></iq>"));
    scene.gets(B, &["<iq …var='muc#register_roomnick'…<required/></field>…"]);
}
