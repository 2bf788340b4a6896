//! A clock that was ahead and is then corrected loses no message and changes no timestamp.

use stentor_engine::{CommandReply, EntityCommand};
use stentor_scenarios::Scenario;

const A: &str = "alice@a.example/x";
const B: &str = "bob@b.example/x";
const HOUR: u64 = 3_600_000;

fn says(scenario: &mut Scenario, body: &str) {
    scenario.sends(A, &format!("<message to='bob@b.example' type='chat'><body>{body}</body></message>"));
}

fn search(scenario: &mut Scenario, field: &str, time: &str) -> String {
    let form = format!(
        "<x xmlns='jabber:x:data' type='submit'><field var='{field}'><value>{time}</value></field></x>"
    );
    scenario.clear();
    scenario.sends(A, &format!("<iq type='set' id='q'><query xmlns='urn:xmpp:mam:2'>{form}</query></iq>"));
    scenario.take(A).concat()
}

#[test]
fn archive_keeps_the_time_of_each_message() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[A, B]);
    scenario.now.unix += HOUR;
    says(&mut scenario, "ahead");
    scenario.now.unix -= HOUR;
    says(&mut scenario, "now");
    scenario.restarts();
    scenario.come_online(&[A]);
    let before = search(&mut scenario, "end", "2023-11-14T22:20:00Z");
    assert!(before.contains("<body>now<") && !before.contains("<body>ahead<"), "{before}");
    assert!(before.contains("stamp='2023-11-14T22:13:20"), "{before}");
    let after = search(&mut scenario, "start", "2023-11-14T22:20:00Z");
    assert!(after.contains("<body>ahead<") && !after.contains("<body>now<"), "{after}");
    scenario.sends(A, "<iq type='get' id='m'><metadata xmlns='urn:xmpp:mam:2'/></iq>");
    scenario.assert_received(
        A,
        &["<iq …<start …timestamp='2023-11-14T23:13:20…<end …timestamp='2023-11-14T22:13:20…"],
    );
}

#[test]
fn recreated_account_reaches_earlier_contacts() {
    let mut scenario = Scenario::online(&[A, B]);
    scenario.now.unix += HOUR;
    says(&mut scenario, "ahead");
    // The second account sends nothing, and must still pass the last id on.
    for _ in 0..2 {
        assert_eq!(scenario.command(A, EntityCommand::RemoveAccount), CommandReply::Done);
        scenario.restarts();
        scenario.now.unix -= HOUR;
        scenario.account("alice@a.example");
    }
    scenario.come_online(&[A, B]);
    says(&mut scenario, "now");
    scenario.assert_received(B, &["<message …<body>now<…"]);
}
