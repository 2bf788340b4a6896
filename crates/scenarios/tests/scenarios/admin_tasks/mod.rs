//! Admin tasks: announcements, lists of invitations and reports, bans, traces, storage usage, and rules.

mod erasure;
mod lists;
mod purge;
mod rules;
mod trace;

use stentor_entity_core::UserLimits;
use stentor_entity_core::admin_tasks::storage_usage::StorageUsage;
use stentor_entity_core::admin_tasks::{AdminCommand, Announcement, AnnouncementOutcome};
use stentor_scenarios::Scenario;

const ROOM: &str = "coven@rooms.a.example";
const ALICE: &str = "alice@a.example/x";
const BOB: &str = "bob@b.example/x";
const SPAMMER: &str = "spam@a.example/x";

fn writes(scenario: &mut Scenario, client: &str, to: &str, id: &str) {
    let kind = if to == ROOM { "groupchat" } else { "chat" };
    let to = to.trim_end_matches("/x");
    scenario.sends(
        client,
        &format!("<message to='{to}' type='{kind}' id='{id}'><body>text of {id}</body></message>"),
    );
}

/// The client enters the room, and accepts its configuration if it is the first.
fn enters(scenario: &mut Scenario, client: &str) {
    let nick = client.split('@').next().unwrap();
    scenario.sends(
        client,
        &format!("<presence to='{ROOM}/{nick}'><x xmlns='http://jabber.org/protocol/muc'/></presence>"),
    );
    configures(scenario, client, "");
}

fn configures(scenario: &mut Scenario, client: &str, fields: &str) {
    let form = format!("<x xmlns='jabber:x:data' type='submit'>{fields}</x>");
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#owner'>{form}</query>");
    scenario.sends(client, &format!("<iq type='set' id='c' to='{ROOM}'>{query}</iq>"));
}

/// Logs the client in, and returns everything that it receives.
fn returns(scenario: &mut Scenario, client: &str) -> String {
    scenario.connects(client);
    scenario.sends(client, "<presence/>");
    scenario.take(client).concat()
}

fn announces(
    scenario: &mut Scenario,
    jid: &str,
    key: &str,
    is_for_online: bool,
) -> Option<AnnouncementOutcome> {
    let text = "Back at <10> & \"so\"".to_owned();
    scenario
        .admin_command(jid, AdminCommand::Announce(Announcement { key: key.to_owned(), text, is_for_online }))
}

#[test]
fn announcement_arrives_once_also_after_a_crash() {
    let mut scenario = Scenario::online(&[ALICE]);
    scenario.account("bob@b.example");
    assert_eq!(announces(&mut scenario, ALICE, "k", true), Some(AnnouncementOutcome::Sent));
    scenario.assert_received(
        ALICE,
        &["<message to='alice@a.example' from='a.example' type='chat' id='k-…'><body>Back at &lt;10…"],
    );
    assert_eq!(announces(&mut scenario, BOB, "k", true), Some(AnnouncementOutcome::Offline));
    assert_eq!(announces(&mut scenario, BOB, "k", false), Some(AnnouncementOutcome::Sent));
    assert_eq!(announces(&mut scenario, "nobody@a.example", "k", false), None);
    scenario.restarts();
    assert_eq!(announces(&mut scenario, BOB, "k", false), Some(AnnouncementOutcome::Repeated));
    assert_eq!(announces(&mut scenario, BOB, "other", false), Some(AnnouncementOutcome::Sent));
    assert_eq!(returns(&mut scenario, BOB).matches("Back at").count(), 2);
    scenario.advance_time(24 * 3_600);
    assert_eq!(announces(&mut scenario, BOB, "k", false), Some(AnnouncementOutcome::Sent), "a day later");
}

#[test]
fn rejected_announcement_can_be_retried() {
    let mut scenario = Scenario::with_limits(UserLimits { offline_messages_max: 1, ..UserLimits::default() });
    scenario.account("bob@b.example");
    let outcomes = ["one", "two"].map(|key| announces(&mut scenario, BOB, key, false));
    assert_eq!(outcomes, [Some(AnnouncementOutcome::Sent), Some(AnnouncementOutcome::Refused)]);
    returns(&mut scenario, BOB);
    assert_eq!(announces(&mut scenario, BOB, "two", false), Some(AnnouncementOutcome::Sent));
}

#[test]
fn storage_usage_is_counted_in_batches() {
    let mut scenario = Scenario::archiving();
    scenario.come_online(&[ALICE, BOB]);
    for number in 0..450 {
        writes(&mut scenario, ALICE, BOB, &number.to_string());
    }
    let mut storage_usage = StorageUsage::default();
    let mut batches = 0;
    while let queries = storage_usage.queries(&scenario.key_of(BOB))
        && !queries.is_empty()
    {
        storage_usage.add_results(&scenario.read(BOB, &queries));
        batches += 1;
    }
    let bytes = scenario.log(BOB).iter().map(String::len).sum::<usize>() as u64;
    assert_eq!((storage_usage.messages, storage_usage.bytes, batches), (450, bytes, 3));
}
