//! Private messages in a room, to a person with two clients there. The room sends one to each client. All have the id of
//! the one in the archive (XEP-0359, XEP-0313).

use crate::scene::Scene;

const PHONE: &str = "alice@a.example/phone";
const DESK: &str = "alice@a.example/desk";

fn id(text: &str) -> Option<String> {
    let (_, rest) = text.split_once("<stanza-id xmlns='urn:xmpp:sid:0' by='alice@a.example' id='")?;
    rest.split_once('\'').map(|(id, _)| id.to_owned())
}

#[test]
fn private_message_has_the_same_id_on_each_client() {
    let hint = "<no-permanent-store xmlns='urn:xmpp:hints'/>";
    // Rooms of this server mark further copies, other rooms do not.
    for (further, is_away) in [(hint, false), ("", false), (hint, true)] {
        let mut scene = Scene::archiving();
        scene.come_online(&[PHONE, DESK]);
        if is_away {
            scene.enables(DESK, true);
            scene.drops(DESK);
        }
        let mut ids = Vec::new();
        for _ in 0..2 {
            for (to, hint) in [(PHONE, ""), (DESK, further)] {
                scene.arrives(&format!(
                    "<message from='coven@rooms.far.example/bob' to='{to}' type='chat'><body>psst</body>\
                     <x xmlns='http://jabber.org/protocol/muc#user'/>{hint}</message>"
                ));
            }
            if is_away {
                scene.resumes(DESK, 0);
            }
            let phone = id(&scene.take(PHONE).concat()).expect("an id");
            let desk = scene.take(DESK);
            let desk = id(desk.last().expect("a message")).expect("an id");
            assert_eq!(phone, desk, "{further}, away: {is_away}");
            ids.push(phone);
        }
        assert_ne!(ids[0], ids[1], "two messages with the same text");
        let archived = scene.log(PHONE).iter().filter(|entry| entry.contains("archive='1'")).count();
        assert_eq!(archived, 2, "{further}");
    }
}
