//! Private messages in a room, to a person with two clients there. The room sends a copy to each client. All copies
//! have the id of the archived one (XEP-0359, XEP-0313).

use stentor_scenarios::Scenario;

const PHONE: &str = "alice@a.example/phone";
const DESKTOP: &str = "alice@a.example/desk";

fn id(text: &str) -> Option<String> {
    let (_, rest) = text.split_once("<stanza-id xmlns='urn:xmpp:sid:0' by='alice@a.example' id='")?;
    rest.split_once('\'').map(|(id, _)| id.to_owned())
}

#[test]
fn private_message_has_the_same_id_on_each_client() {
    let hint = "<no-permanent-store xmlns='urn:xmpp:hints'/>";
    // Rooms of this server mark further copies, other rooms do not.
    for (further, is_away) in [(hint, false), ("", false), (hint, true)] {
        let mut scenario = Scenario::archiving();
        scenario.come_online(&[PHONE, DESKTOP]);
        if is_away {
            scenario.enables_sm(DESKTOP, true);
            scenario.loses_connection(DESKTOP);
        }
        let mut ids = Vec::new();
        for _ in 0..2 {
            for (to, hint) in [(PHONE, ""), (DESKTOP, further)] {
                scenario.arrives(&format!(
                    "<message from='coven@rooms.far.example/bob' to='{to}' type='chat'><body>psst</body>\
                     <x xmlns='http://jabber.org/protocol/muc#user'/>{hint}</message>"
                ));
            }
            if is_away {
                scenario.resumes(DESKTOP, 0);
            }
            let phone = id(&scenario.take(PHONE).concat()).expect("an id");
            let desktop = scenario.take(DESKTOP);
            let desktop = id(desktop.last().expect("a message")).expect("an id");
            assert_eq!(phone, desktop, "{further}, away: {is_away}");
            ids.push(phone);
        }
        assert_ne!(ids[0], ids[1], "two messages with the same text");
        let archived = scenario.log(PHONE).iter().filter(|entry| entry.contains("archive='1'")).count();
        assert_eq!(archived, 2, "{further}");
    }
}
