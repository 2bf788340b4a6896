//! Groups: their members are on each other's rosters, and in their room.

mod dormant_groups;
mod everybody;
mod identities;
mod names;
mod older_apps;
pub(super) mod restricted;

use crate::pep::personal_nodes::{comes_online_with_interests, events, publish};
use std::assert_matches;
use stentor_engine::{CommandReply, EntityCommand, EntityEvent, EntityKey};
use stentor_entity_core::UserLimits;
use stentor_entity_core::groups::{
    self, GroupChange, GroupChangeOutcome, GroupEdit, NewGroupMember, StoredGroup, account_created_at,
    account_query,
};
use stentor_scenarios::{Scenario, bare, key};
use stentor_xmpp::Stanza;

pub(super) const ANNA: &str = "anna@a.example/x";
pub(super) const BERT: &str = "bert@a.example/x";
pub(super) const CARL: &str = "carl@a.example/x";
pub(super) const ROOM: &str = "sales@rooms.a.example";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";

pub(super) fn people(scenario: &Scenario, clients: &[&str]) -> Vec<NewGroupMember> {
    let member = |client: &&str| NewGroupMember {
        local: bare(client).local().unwrap().to_owned(),
        created: account_created_at(&scenario.read(client, &account_query())).unwrap(),
        ..NewGroupMember::default()
    };
    clients.iter().map(member).collect()
}

fn submits_edit(
    scenario: &mut Scenario,
    id: &str,
    is_directory: bool,
    edit: GroupEdit,
) -> GroupChangeOutcome {
    let change = GroupChange { id: id.to_owned(), is_directory, created: None, edit };
    GroupChangeOutcome::from_reply(&scenario.commands(groups::key(&bare(ANNA)), change.command())).unwrap()
}

#[track_caller]
pub(super) fn edits(scenario: &mut Scenario, id: &str, edit: GroupEdit) {
    assert_matches!(submits_edit(scenario, id, false, edit), GroupChangeOutcome::Stored(_));
}

pub(super) fn put(id: &str, has_room: bool, members: Vec<NewGroupMember>) -> GroupEdit {
    GroupEdit::Put { name: id.to_uppercase(), has_room, members, is_new: false, imported: None, entry: None }
}

/// Gives the group exactly these members.
pub(super) fn sets(scenario: &mut Scenario, id: &str, has_room: bool, clients: &[&str]) {
    let edit = put(id, has_room, people(scenario, clients));
    edits(scenario, id, edit);
}

fn stored(scenario: &Scenario, id: &str) -> StoredGroup {
    let read = |query| scenario.memory.query(&groups::key(&bare(ANNA)), query);
    StoredGroup::from_rows(&StoredGroup::queries(id).iter().map(read).collect::<Vec<_>>()).unwrap()
}

pub(super) fn members(scenario: &Scenario, id: &str) -> Vec<String> {
    stored(scenario, id).members().map(|(local, _)| local.clone()).collect()
}

pub(super) fn exchange(scenario: &mut Scenario, client: &str, request: &str) -> String {
    scenario.take(client);
    scenario.sends(client, request);
    scenario.take(client).concat()
}

/// The items of the roster, each as `localpart subscription name groups`.
pub(super) fn roster(scenario: &mut Scenario, client: &str) -> Vec<String> {
    let response = exchange(scenario, client, "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    let query = Stanza::parse(&response).unwrap().payload().unwrap();
    let item = |item: stentor_xml::ElementRef<'_>| {
        let attributes = ["jid", "subscription", "name"].into_iter().filter_map(|name| item.attribute(name));
        let words = attributes
            .map(|value| value.replace("@a.example", ""))
            .chain(item.children().map(|group| group.text()));
        words.collect::<Vec<_>>().join(" ")
    };
    query.children().map(item).collect()
}

fn bookmarks(scenario: &mut Scenario, client: &str) -> String {
    let items =
        format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{BOOKMARKS}'/></pubsub>");
    exchange(scenario, client, &format!("<iq type='get' id='b'>{items}</iq>"))
}

/// True if the room lets the client in.
fn enters(scenario: &mut Scenario, client: &str) -> bool {
    let join = format!(
        "<presence to='{ROOM}/{}'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
        &client[..4]
    );
    exchange(scenario, client, &join).contains("code='110'")
}

fn sets_item(scenario: &mut Scenario, client: &str, item: &str) -> String {
    exchange(
        scenario,
        client,
        &format!("<iq type='set' id='s'><query xmlns='jabber:iq:roster'>{item}</query></iq>"),
    )
}

/// An operator's request to the room.
pub(super) fn operator_request(scenario: &mut Scenario, part: &str, content: &str) {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#{part}'>{content}</query>");
    let request = format!("<iq type='set' id='1' from='rooms.a.example' to='{ROOM}'>{query}</iq>");
    scenario.commands(EntityKey::Room(bare(ROOM)), EntityCommand::Request(Stanza::parse(&request).unwrap()));
}

fn removes(scenario: &mut Scenario, client: &str) {
    assert_eq!(scenario.command(client, EntityCommand::RemoveAccount), CommandReply::Done);
}

#[test]
fn members_get_a_push_and_then_presence() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    for (client, other) in [(ANNA, "bert"), (BERT, "anna")] {
        let got = scenario.take(client);
        let item = format!("<item jid='{other}@a.example' subscription='both'><group>SALES</group></item>");
        assert!(got[0].contains(&item) && got.len() == 2, "{got:?}");
        let is_presence = |stanza: &String| stanza.starts_with("<presence") && !stanza.contains("type=");
        assert!(
            got[1..]
                .iter()
                .all(|stanza| is_presence(stanza) && stanza.contains(&format!("from='{other}@a.example/x'")))
        );
    }
    scenario.assert_received(CARL, &[]);
    scenario.sends(ANNA, "<presence><show>away</show></presence>");
    scenario.assert_received(BERT, &["<presence…<show>away</show>…"]);

    scenario.clear();
    edits(&mut scenario, "sales", GroupEdit::Remove(vec!["bert".into()]));
    scenario.assert_received(
        ANNA,
        &["<iq…<item jid='bert@a.example' subscription='remove'/>…", "<presence…unavailable…"],
    );
    scenario.assert_received(
        BERT,
        &["<iq…<item jid='anna@a.example' subscription='remove'/>…", "<presence…unavailable…"],
    );
    scenario.sends(ANNA, "<presence/>");
    scenario.assert_received(BERT, &[]);
}

#[test]
fn absent_member_finds_contacts_after_a_restart() {
    let mut scenario = Scenario::online(&[ANNA]);
    scenario.account(BERT);
    let mut both = people(&scenario, &[ANNA, BERT]);
    both[0].name = Some("Anna <A>".into());
    edits(&mut scenario, "sales", put("sales", false, both));
    scenario.restarts();
    scenario.come_online(&[ANNA]);
    scenario.connects(BERT);
    assert_eq!(roster(&mut scenario, BERT), ["anna both Anna <A> SALES"]);
    assert!(exchange(&mut scenario, BERT, "<presence/>").contains(&format!("from='{ANNA}'")));
}

#[test]
fn members_get_last_items_in_either_update_order() {
    for (owner, reader) in [(ANNA, BERT), (BERT, ANNA)] {
        let mut scenario = Scenario::online(&[ANNA, BERT]);
        scenario.sends(owner, &publish("mood", "1", "<glad xmlns='mood'/>", &[]));
        scenario.closes(owner);
        comes_online_with_interests(&mut scenario, reader, &["mood"]);
        scenario.clear();
        scenario.cut_off = Some((key(BERT), Vec::new()));
        sets(&mut scenario, "sales", false, &[ANNA, BERT]);
        scenario.cut_off = None;
        scenario.advance_time(5);
        assert!(scenario.take(reader).concat().contains("<glad"), "{reader}");
    }
}

#[test]
fn leaving_removes_only_group_roster_data() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    scenario.befriends(ANNA, BERT);
    sets_item(&mut scenario, ANNA, "<item jid='bert@a.example' name='B'><group>SALES</group></item>");
    sets(&mut scenario, "sales", false, &[ANNA, BERT, CARL]);
    sets(&mut scenario, "chess", false, &[ANNA, CARL]);
    assert_eq!(roster(&mut scenario, ANNA), ["bert both B SALES", "carl both CHESS SALES"]);
    edits(&mut scenario, "sales", GroupEdit::Delete);
    assert!(!scenario.take(ANNA).concat().contains("unavailable"));
    assert_eq!(roster(&mut scenario, ANNA), ["bert both B SALES", "carl both CHESS"]);
    assert_eq!(roster(&mut scenario, BERT), ["anna both"]);
    assert!(!stored(&scenario, "sales").head.exists && members(&scenario, "sales").is_empty());
}

#[test]
fn group_causes_no_contact_event() {
    use stentor_entity_core::webhooks::WebhookEventKind::{ContactAccepted, ContactEnded};
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    scenario.has_webhooks(&[stentor_scenarios::webhook("backend", &[ContactAccepted, ContactEnded])]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    sets(&mut scenario, "sales", false, &[ANNA]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    scenario.command(BERT, EntityCommand::RemoveAccount);
    assert_eq!(scenario.receives("backend"), [""; 0]);
}

#[test]
fn client_cannot_break_the_group() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    scenario.befriends(ANNA, BERT);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    let refusal = sets_item(&mut scenario, ANNA, "<item jid='bert@a.example' subscription='remove'/>");
    assert!(refusal.contains("<not-allowed") && refusal.contains("your group SALES"), "{refusal}");
    scenario.clear();
    for kind in ["unsubscribe", "unsubscribed"] {
        scenario.sends(ANNA, &format!("<presence to='bert@a.example' type='{kind}'/>"));
    }
    assert!(scenario.take(BERT).iter().all(|got| got.contains("subscription='both'")));
    scenario.sends(ANNA, "<presence><show>away</show></presence>");
    scenario.assert_received(BERT, &["<presence…away…"]);

    // Their own subscriptions have ended, so none remains once the group is deleted.
    edits(&mut scenario, "sales", GroupEdit::Delete);
    assert_eq!(roster(&mut scenario, ANNA), ["bert none"]);
    assert_eq!(roster(&mut scenario, BERT), ["anna none"]);
}

#[test]
fn subscription_outlasts_the_group_only_if_approved() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT, CARL]);
    scenario.sends(ANNA, "<presence to='bert@a.example' type='subscribe'/>");
    scenario.sends(ANNA, "<presence to='carl@a.example' type='subscribe'/>");
    scenario.sends(CARL, "<presence to='anna@a.example' type='subscribed'/>");
    edits(&mut scenario, "sales", GroupEdit::Delete);
    assert_eq!(roster(&mut scenario, ANNA), ["bert none", "carl to"]);
    assert_eq!(roster(&mut scenario, BERT), [""; 0]);
    assert_eq!(roster(&mut scenario, CARL), ["anna from"]);
}

#[test]
fn users_own_name_and_groups_survive_changes() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    let named = |scenario: &Scenario, name: &str| {
        let name = |member| NewGroupMember { name: Some(name.to_owned()), ..member };
        GroupEdit::Add(people(scenario, &[BERT, CARL]).into_iter().map(name).collect())
    };
    sets(&mut scenario, "sales", false, &[ANNA]);
    let edit = named(&scenario, "First");
    edits(&mut scenario, "sales", edit);
    sets_item(&mut scenario, ANNA, "<item jid='bert@a.example' name='Mine'/>");
    sets_item(
        &mut scenario,
        ANNA,
        "<item jid='carl@a.example' name='First'><group>SALES</group><group>Own</group></item>",
    );
    let edit = named(&scenario, "Second");
    edits(&mut scenario, "sales", edit);
    edits(&mut scenario, "sales", GroupEdit::Configure { name: Some("Trade".into()), has_room: None });
    scenario.reloads(ANNA);
    assert_eq!(roster(&mut scenario, ANNA), ["bert both Mine Trade", "carl both Second Own Trade"]);
    edits(&mut scenario, "sales", GroupEdit::Delete);
    assert_eq!(roster(&mut scenario, ANNA), ["carl none Own"]);
}

#[test]
fn blocking_applies_between_group_members() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='bert@a.example'/></block>";
    scenario.sends(ANNA, &format!("<iq type='set' id='1'>{block}</iq>"));
    scenario.clear();
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    scenario.sends(BERT, "<presence><show>away</show></presence>");
    scenario.sends(ANNA, "<presence><show>away</show></presence>");
    assert!(!scenario.take(ANNA).concat().contains(BERT) && !scenario.take(BERT).concat().contains(ANNA));
    let refusal =
        exchange(&mut scenario, BERT, "<message to='anna@a.example' type='chat'><body>hi</body></message>");
    assert!(refusal.contains("type='error'"), "{refusal}");
}

#[test]
fn client_cannot_send_an_update() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    let update = r#"{"id":"x","version":9,"membership":null,"is_imported":false,"contacts":[["anna",null]]}"#;
    for to in ["anna@a.example", "bert@a.example"] {
        let request = format!(
            "<iq type='set' id='1' to='{to}'><update xmlns='urn:stentor:groups:1'>{update}</update></iq>"
        );
        assert!(exchange(&mut scenario, ANNA, &request).contains("<service-unavailable"));
    }
    assert_eq!(roster(&mut scenario, BERT), [""; 0]);
}

#[test]
fn full_roster_is_reported_and_filled_later() {
    let mut scenario = Scenario::with_limits(UserLimits { roster_items_max: 2, ..UserLimits::default() });
    scenario.come_online(&[ANNA, BERT, CARL]);
    sets_item(&mut scenario, ANNA, "<item jid='own@a.example'/>");
    sets(&mut scenario, "sales", false, &[ANNA, BERT, CARL]);
    assert!(
        scenario.take(ANNA).concat().contains("is limited to 2 contacts, so it lacks 1 of the group SALES")
    );
    assert_eq!(stored(&scenario, "sales").member("anna").unwrap().missing, 1);
    sets_item(&mut scenario, ANNA, "<item jid='own@a.example' subscription='remove'/>");
    let anna = people(&scenario, &[ANNA]);
    edits(&mut scenario, "sales", GroupEdit::Add(anna));
    assert_eq!(roster(&mut scenario, ANNA), ["bert both SALES", "carl both SALES"]);
    assert_eq!(stored(&scenario, "sales").member("anna").unwrap().missing, 0);
}

#[test]
fn removed_account_leaves_group_despite_crash() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    scenario.loses_forwards = true;
    removes(&mut scenario, BERT);
    scenario.restarts();
    scenario.loses_forwards = false;
    scenario.come_online(&[ANNA, BERT]);
    assert_eq!(members(&scenario, "sales"), ["anna"]);
    assert_eq!((roster(&mut scenario, ANNA), roster(&mut scenario, BERT)), (vec![], vec![]));
    assert!(!enters(&mut scenario, BERT) && !bookmarks(&mut scenario, BERT).contains(ROOM));
}

#[test]
fn new_account_inherits_no_update() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    scenario.cut_off = Some((key(BERT), Vec::new()));
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    scenario.cut_off = None;
    removes(&mut scenario, BERT);
    scenario.advance_time(1);
    scenario.come_online(&[BERT]);
    scenario.advance_time(10);
    assert_eq!(members(&scenario, "sales"), ["anna"]);
    assert_eq!((roster(&mut scenario, ANNA), roster(&mut scenario, BERT)), (vec![], vec![]));
    assert!(!enters(&mut scenario, BERT));
}

#[test]
fn late_report_of_a_removal_spares_the_new_account() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    scenario.loses_forwards = true;
    removes(&mut scenario, BERT);
    scenario.advance_time(1);
    scenario.come_online(&[BERT]);
    sets(&mut scenario, "sales", false, &[ANNA, BERT]);
    scenario.loses_forwards = false;
    scenario.advance_time(10);
    assert_eq!(roster(&mut scenario, BERT), ["anna both SALES"]);
    assert_eq!(members(&scenario, "sales"), ["anna", "bert"]);
}

#[test]
fn change_continues_after_a_crash() {
    for lost in [key(BERT), EntityKey::Room(bare(ROOM))] {
        let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
        sets(&mut scenario, "sales", true, &[ANNA, BERT]);
        scenario.cut_off = Some((lost, Vec::new()));
        sets(&mut scenario, "sales", true, &[ANNA, CARL]);
        assert_eq!(stored(&scenario, "sales").pending().count(), 3);
        scenario.restarts();
        scenario.cut_off = None;
        scenario.commands(groups::key(&bare(ANNA)), EntityCommand::Flush);
        assert_eq!(stored(&scenario, "sales").pending().count(), 0);
        scenario.come_online(&[ANNA, BERT, CARL]);
        assert_eq!(roster(&mut scenario, ANNA), ["carl both SALES"]);
        assert_eq!(roster(&mut scenario, BERT), [""; 0]);
        assert!(enters(&mut scenario, CARL) && !enters(&mut scenario, BERT));
    }
}

#[test]
fn late_update_changes_nothing() {
    for late in [key(BERT), EntityKey::Room(bare(ROOM))] {
        let mut scenario = Scenario::online(&[ANNA, BERT]);
        sets(&mut scenario, "sales", true, &[ANNA]);
        scenario.cut_off = Some((late, Vec::new()));
        sets(&mut scenario, "sales", true, &[ANNA, BERT]);
        let (late, updates) = scenario.cut_off.take().unwrap();
        sets(&mut scenario, "sales", true, &[ANNA]);
        scenario.advance_time(10);
        assert!(!updates.is_empty());
        for update in updates {
            scenario.dispatch(late.clone(), EntityEvent::Relay(update));
        }
        assert!(roster(&mut scenario, BERT).is_empty() && !enters(&mut scenario, BERT));
    }
}

#[test]
fn room_and_bookmark_follow_the_group() {
    let mut scenario = Scenario::online(&[ANNA, BERT, CARL]);
    comes_online_with_interests(&mut scenario, BERT, &[BOOKMARKS]);
    sets(&mut scenario, "sales", true, &[BERT]);
    let bookmark =
        format!("<item id='{ROOM}'><conference xmlns='{BOOKMARKS}' name='SALES' autojoin='true'/></item>");
    assert!(events(&mut scenario, BERT).concat().contains(&bookmark));
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    assert!(enters(&mut scenario, ANNA) && enters(&mut scenario, BERT) && !enters(&mut scenario, CARL));

    edits(&mut scenario, "sales", GroupEdit::Configure { name: Some("Trade".into()), has_room: None });
    assert!(bookmarks(&mut scenario, BERT).contains(&bookmark.replace("SALES", "Trade")));
    let info = format!(
        "<iq type='get' id='i' to='{ROOM}'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
    );
    let info = exchange(&mut scenario, ANNA, &info);
    assert!(
        ["name='Trade'", "muc_membersonly", "muc_nonanonymous", "muc_hidden"]
            .iter()
            .all(|expected| info.contains(expected))
    );

    edits(&mut scenario, "sales", GroupEdit::Remove(vec!["bert".into()]));
    let got = scenario.take(BERT).concat();
    assert!(got.contains("code='321'") && got.contains(&format!("<retract id='{ROOM}'/>")), "{got}");
    edits(&mut scenario, "sales", GroupEdit::Configure { name: None, has_room: Some(false) });
    assert!(
        scenario.take(ANNA).concat().contains("code='321'") && !bookmarks(&mut scenario, ANNA).contains(ROOM)
    );
    edits(&mut scenario, "sales", GroupEdit::Configure { name: None, has_room: Some(true) });
    assert!(
        enters(&mut scenario, ANNA)
            && !enters(&mut scenario, BERT)
            && bookmarks(&mut scenario, ANNA).contains(ROOM)
    );
}

#[test]
fn destroyed_room_is_recreated_with_all_members() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", true, &[ANNA]);
    operator_request(&mut scenario, "owner", "<destroy/>");
    assert!(enters(&mut scenario, ANNA));
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    assert!(enters(&mut scenario, ANNA) && enters(&mut scenario, BERT));
}

#[test]
fn group_never_takes_over_existing_room() {
    let mut scenario = Scenario::online(&[ANNA, CARL]);
    assert!(enters(&mut scenario, CARL));
    sets(&mut scenario, "sales", true, &[ANNA]);
    assert!(!stored(&scenario, "sales").head.has_room && !bookmarks(&mut scenario, ANNA).contains(ROOM));
    assert_eq!(
        scenario.limits_reached,
        [
            "The group sales has no room, because another room already uses its address. Delete that room to free \
             the address."
        ]
    );
}

#[test]
fn large_group_has_only_its_room() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    let many: Vec<String> = (0..499).map(|number| format!("u{number}@a.example")).collect();
    for account in many.iter() {
        scenario.account(account);
    }
    let added = people(&scenario, &many.iter().map(String::as_str).collect::<Vec<_>>());
    let locals = added.iter().map(|person| person.local.clone()).collect();
    edits(&mut scenario, "sales", GroupEdit::Add(added));
    assert!(scenario.limits_reached[0].contains("more than 500 members"));
    scenario.come_online(&["u498@a.example/x"]);
    for client in [ANNA, "u498@a.example/x"] {
        assert!(roster(&mut scenario, client).is_empty() && bookmarks(&mut scenario, client).contains(ROOM));
        assert!(enters(&mut scenario, client));
    }
    edits(&mut scenario, "sales", GroupEdit::Remove(locals));
    assert_eq!(roster(&mut scenario, ANNA), ["bert both SALES"]);
}

#[test]
fn directory_and_operator_cannot_edit_each_others_groups() {
    let mut scenario = Scenario::online(&[ANNA]);
    sets(&mut scenario, "hand", false, &[ANNA]);
    assert_eq!(
        submits_edit(&mut scenario, "kept", true, put("kept", false, Vec::new())),
        GroupChangeOutcome::Stored(0)
    );
    for (id, is_directory) in [("hand", true), ("kept", false)] {
        for edit in
            [put(id, false, Vec::new()), GroupEdit::Add(people(&scenario, &[ANNA])), GroupEdit::Delete]
        {
            assert_eq!(submits_edit(&mut scenario, id, is_directory, edit), GroupChangeOutcome::OtherSource);
        }
    }
    assert_eq!(submits_edit(&mut scenario, "none", false, GroupEdit::Delete), GroupChangeOutcome::NotFound);
    let crowd = (0..=groups::MEMBERS_MAX).map(|number| NewGroupMember {
        local: format!("u{number}"),
        created: 0,
        ..NewGroupMember::default()
    });
    assert_eq!(
        submits_edit(&mut scenario, "hand", false, GroupEdit::Add(crowd.collect())),
        GroupChangeOutcome::TooLarge
    );
    assert_eq!(members(&scenario, "hand"), ["anna"]);
}

#[test]
fn invited_account_is_subscribed_when_it_joins_the_group() {
    let mut scenario = Scenario::online(&[ANNA, BERT]);
    sets(&mut scenario, "sales", true, &[ANNA]);
    operator_request(&mut scenario, "admin", "<item affiliation='owner' jid='anna@a.example'/>");
    let setting = "<field var='{urn:stentor:room-config:0}subscribemembers'><value>1</value></field>";
    operator_request(
        &mut scenario,
        "owner",
        &format!("<x xmlns='jabber:x:data' type='submit'>{setting}</x>"),
    );
    assert!(enters(&mut scenario, ANNA));
    let invite = "<x xmlns='http://jabber.org/protocol/muc#user'><invite to='bert@a.example'/></x>";
    scenario.sends(ANNA, &format!("<message to='{ROOM}'>{invite}</message>"));
    let request =
        format!("<iq type='get' id='s' to='{ROOM}'><subscriptions xmlns='urn:xmpp:mucsub:0'/></iq>");
    assert!(!exchange(&mut scenario, ANNA, &request).contains("bert@a.example"));

    sets(&mut scenario, "sales", true, &[ANNA, BERT]);
    assert!(exchange(&mut scenario, ANNA, &request).contains("bert@a.example"));
}
