//! Groups: their members are on each other's rosters, and in their room.

mod identities;

use crate::pep::personal_nodes::{comes_for, events, publish};
use crate::scene::{Scene, bare, key};
use stentor_engine::{Command, Event, FormatLevel, Key, Reply};
use stentor_entities::UserLimits;
use stentor_entities::groups::{self, Change, Edit, Person, Stored, Verdict, account_query, created_in};
use stentor_xmpp::Stanza;

const ANNA: &str = "anna@a.example/x";
const BERT: &str = "bert@a.example/x";
const CARL: &str = "carl@a.example/x";
const ROOM: &str = "sales@rooms.a.example";
const BOOKMARKS: &str = "urn:xmpp:bookmarks:1";

fn people(scene: &Scene, clients: &[&str]) -> Vec<Person> {
    let person = |client: &&str| Person {
        local: bare(client).local().unwrap().to_owned(),
        created: created_in(&scene.read(client, &account_query())).unwrap(),
        name: None,
    };
    clients.iter().map(person).collect()
}

fn asks(scene: &mut Scene, id: &str, is_directory: bool, edit: Edit) -> Verdict {
    let change = Change { id: id.to_owned(), is_directory, created: None, edit };
    Verdict::of(&scene.commands(groups::key(&bare(ANNA)), change.command())).unwrap()
}

#[track_caller]
fn edits(scene: &mut Scene, id: &str, edit: Edit) {
    assert!(matches!(asks(scene, id, false, edit), Verdict::Stored(_)));
}

fn put(id: &str, has_room: bool, members: Vec<Person>) -> Edit {
    Edit::Put { name: id.to_uppercase(), has_room, members, is_new: false, imported: None, entry: None }
}

/// Gives the group exactly these members.
fn sets(scene: &mut Scene, id: &str, has_room: bool, clients: &[&str]) {
    let edit = put(id, has_room, people(scene, clients));
    edits(scene, id, edit);
}

fn stored(scene: &Scene, id: &str) -> Stored {
    let read = |query| scene.memory.query(&groups::key(&bare(ANNA)), query);
    Stored::read(&Stored::queries(id).iter().map(read).collect::<Vec<_>>()).unwrap()
}

fn members(scene: &Scene, id: &str) -> Vec<String> {
    stored(scene, id).members().map(|(local, _)| local.clone()).collect()
}

fn answer(scene: &mut Scene, client: &str, request: &str) -> String {
    scene.take(client);
    scene.sends(client, request);
    scene.take(client).concat()
}

/// The items of the roster, each as `localpart subscription name groups`.
fn roster(scene: &mut Scene, client: &str) -> Vec<String> {
    let answer = answer(scene, client, "<iq type='get' id='r'><query xmlns='jabber:iq:roster'/></iq>");
    let query = Stanza::parse(&answer).unwrap().payload().unwrap();
    let item = |item: stentor_xml::Node<'_>| {
        let attributes = ["jid", "subscription", "name"].into_iter().filter_map(|name| item.attribute(name));
        let words =
            attributes.map(|it| it.replace("@a.example", "")).chain(item.children().map(|it| it.text()));
        words.collect::<Vec<_>>().join(" ")
    };
    query.children().map(item).collect()
}

fn bookmarks(scene: &mut Scene, client: &str) -> String {
    let items =
        format!("<pubsub xmlns='http://jabber.org/protocol/pubsub'><items node='{BOOKMARKS}'/></pubsub>");
    answer(scene, client, &format!("<iq type='get' id='b'>{items}</iq>"))
}

/// True if the room lets the client in.
fn enters(scene: &mut Scene, client: &str) -> bool {
    let join = format!(
        "<presence to='{ROOM}/{}'><x xmlns='http://jabber.org/protocol/muc'/></presence>",
        &client[..4]
    );
    answer(scene, client, &join).contains("code='110'")
}

fn sets_item(scene: &mut Scene, client: &str, item: &str) -> String {
    answer(
        scene,
        client,
        &format!("<iq type='set' id='s'><query xmlns='jabber:iq:roster'>{item}</query></iq>"),
    )
}

/// An operator's request to the room.
fn orders(scene: &mut Scene, part: &str, content: &str) {
    let query = format!("<query xmlns='http://jabber.org/protocol/muc#{part}'>{content}</query>");
    let request = format!("<iq type='set' id='1' from='rooms.a.example' to='{ROOM}'>{query}</iq>");
    scene.commands(Key::Room(bare(ROOM)), Command::Request(Stanza::parse(&request).unwrap()));
}

fn removes(scene: &mut Scene, client: &str) {
    assert_eq!(scene.command(client, Command::RemoveAccount), Reply::Done);
}

#[test]
fn members_get_a_push_and_then_presence() {
    let mut scene = Scene::online(&[ANNA, BERT, CARL]);
    sets(&mut scene, "sales", false, &[ANNA, BERT]);
    for (client, other) in [(ANNA, "bert"), (BERT, "anna")] {
        let got = scene.take(client);
        let item = format!("<item jid='{other}@a.example' subscription='both'><group>SALES</group></item>");
        assert!(got[0].contains(&item) && got.len() > 1, "{got:?}");
        let is_presence = |it: &String| it.starts_with("<presence") && !it.contains("type=");
        assert!(
            got[1..].iter().all(|it| is_presence(it) && it.contains(&format!("from='{other}@a.example/x'")))
        );
    }
    scene.gets(CARL, &[]);
    scene.sends(ANNA, "<presence><show>away</show></presence>");
    scene.gets(BERT, &["<presence…<show>away</show>…"]);

    scene.clear();
    edits(&mut scene, "sales", Edit::Remove(vec!["bert".into()]));
    scene.gets(ANNA, &["<iq…<item jid='bert@a.example' subscription='remove'/>…", "<presence…unavailable…"]);
    scene.gets(BERT, &["<iq…<item jid='anna@a.example' subscription='remove'/>…", "<presence…unavailable…"]);
    scene.sends(ANNA, "<presence/>");
    scene.gets(BERT, &[]);
}

#[test]
fn absent_member_finds_contacts_after_a_restart() {
    let mut scene = Scene::online(&[ANNA]);
    scene.account(BERT);
    let mut both = people(&scene, &[ANNA, BERT]);
    both[0].name = Some("Anna <A>".into());
    edits(&mut scene, "sales", put("sales", false, both));
    scene.restarts();
    scene.come_online(&[ANNA]);
    scene.connects(BERT);
    assert_eq!(roster(&mut scene, BERT), ["anna both Anna <A> SALES"]);
    assert!(answer(&mut scene, BERT, "<presence/>").contains(&format!("from='{ANNA}'")));
}

#[test]
fn members_get_the_last_items_whoever_is_told_first() {
    for (owner, reader) in [(ANNA, BERT), (BERT, ANNA)] {
        let mut scene = Scene::online(&[ANNA, BERT]);
        scene.sends(owner, &publish("mood", "1", "<glad xmlns='mood'/>", &[]));
        scene.closes(owner);
        comes_for(&mut scene, reader, &["mood"]);
        scene.clear();
        scene.cut_off = Some((key(BERT), Vec::new()));
        sets(&mut scene, "sales", false, &[ANNA, BERT]);
        scene.cut_off = None;
        scene.passes(5);
        assert!(scene.take(reader).concat().contains("<glad"), "{reader}");
    }
}

#[test]
fn leaving_takes_only_what_the_group_gave() {
    let mut scene = Scene::online(&[ANNA, BERT, CARL]);
    scene.befriends(ANNA, BERT);
    sets_item(&mut scene, ANNA, "<item jid='bert@a.example' name='B'><group>SALES</group></item>");
    sets(&mut scene, "sales", false, &[ANNA, BERT, CARL]);
    sets(&mut scene, "chess", false, &[ANNA, CARL]);
    assert_eq!(roster(&mut scene, ANNA), ["bert both B SALES", "carl both CHESS SALES"]);
    edits(&mut scene, "sales", Edit::Delete);
    assert!(!scene.take(ANNA).concat().contains("unavailable"));
    assert_eq!(roster(&mut scene, ANNA), ["bert both B SALES", "carl both CHESS"]);
    assert_eq!(roster(&mut scene, BERT), ["anna both"]);
    assert!(!stored(&scene, "sales").head.exists && members(&scene, "sales").is_empty());
}

#[test]
fn client_cannot_break_the_group() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    scene.befriends(ANNA, BERT);
    sets(&mut scene, "sales", false, &[ANNA, BERT]);
    let refusal = sets_item(&mut scene, ANNA, "<item jid='bert@a.example' subscription='remove'/>");
    assert!(refusal.contains("<not-allowed") && refusal.contains("your group SALES"), "{refusal}");
    scene.clear();
    for kind in ["unsubscribe", "unsubscribed"] {
        scene.sends(ANNA, &format!("<presence to='bert@a.example' type='{kind}'/>"));
    }
    assert!(scene.take(BERT).iter().all(|got| got.contains("subscription='both'")));
    scene.sends(ANNA, "<presence><show>away</show></presence>");
    scene.gets(BERT, &["<presence…away…"]);

    // Their own friendship has ended, so nothing is left of it after the group.
    edits(&mut scene, "sales", Edit::Delete);
    assert_eq!(roster(&mut scene, ANNA), ["bert none"]);
    assert_eq!(roster(&mut scene, BERT), ["anna none"]);
}

#[test]
fn subscription_outlasts_the_group_only_if_approved() {
    let mut scene = Scene::online(&[ANNA, BERT, CARL]);
    sets(&mut scene, "sales", false, &[ANNA, BERT, CARL]);
    scene.sends(ANNA, "<presence to='bert@a.example' type='subscribe'/>");
    scene.sends(ANNA, "<presence to='carl@a.example' type='subscribe'/>");
    scene.sends(CARL, "<presence to='anna@a.example' type='subscribed'/>");
    edits(&mut scene, "sales", Edit::Delete);
    assert_eq!(roster(&mut scene, ANNA), ["bert none", "carl to"]);
    assert_eq!(roster(&mut scene, BERT), [""; 0]);
    assert_eq!(roster(&mut scene, CARL), ["anna from"]);
}

#[test]
fn users_own_name_and_groups_survive_changes() {
    let mut scene = Scene::online(&[ANNA, BERT, CARL]);
    let named = |scene: &Scene, name: &str| {
        let name = |person| Person { name: Some(name.to_owned()), ..person };
        Edit::Add(people(scene, &[BERT, CARL]).into_iter().map(name).collect())
    };
    sets(&mut scene, "sales", false, &[ANNA]);
    let edit = named(&scene, "First");
    edits(&mut scene, "sales", edit);
    sets_item(&mut scene, ANNA, "<item jid='bert@a.example' name='Mine'/>");
    sets_item(
        &mut scene,
        ANNA,
        "<item jid='carl@a.example' name='First'><group>SALES</group><group>Own</group></item>",
    );
    let edit = named(&scene, "Second");
    edits(&mut scene, "sales", edit);
    edits(&mut scene, "sales", Edit::Configure { name: Some("Trade".into()), has_room: None });
    scene.reloads(ANNA);
    assert_eq!(roster(&mut scene, ANNA), ["bert both Mine Trade", "carl both Second Own Trade"]);
    edits(&mut scene, "sales", Edit::Delete);
    assert_eq!(roster(&mut scene, ANNA), ["carl none Own"]);
}

#[test]
fn blocking_holds() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    let block = "<block xmlns='urn:xmpp:blocking'><item jid='bert@a.example'/></block>";
    scene.sends(ANNA, &format!("<iq type='set' id='1'>{block}</iq>"));
    scene.clear();
    sets(&mut scene, "sales", false, &[ANNA, BERT]);
    scene.sends(BERT, "<presence><show>away</show></presence>");
    scene.sends(ANNA, "<presence><show>away</show></presence>");
    assert!(!scene.take(ANNA).concat().contains(BERT) && !scene.take(BERT).concat().contains(ANNA));
    let refusal =
        answer(&mut scene, BERT, "<message to='anna@a.example' type='chat'><body>hi</body></message>");
    assert!(refusal.contains("type='error'"), "{refusal}");
}

#[test]
fn client_cannot_send_an_update() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    let update = r#"{"id":"x","version":9,"membership":null,"is_imported":false,"contacts":[["anna",null]]}"#;
    for to in ["anna@a.example", "bert@a.example"] {
        let request = format!(
            "<iq type='set' id='1' to='{to}'><update xmlns='urn:stentor:groups:1'>{update}</update></iq>"
        );
        assert!(answer(&mut scene, ANNA, &request).contains("<service-unavailable"));
    }
    assert_eq!(roster(&mut scene, BERT), [""; 0]);
}

#[test]
fn full_roster_is_reported_and_filled_later() {
    let mut scene = Scene::with(UserLimits { roster_items_max: 2, ..UserLimits::default() });
    scene.come_online(&[ANNA, BERT, CARL]);
    sets_item(&mut scene, ANNA, "<item jid='own@a.example'/>");
    sets(&mut scene, "sales", false, &[ANNA, BERT, CARL]);
    assert!(scene.take(ANNA).concat().contains("can have 2 contacts, so it lacks 1 of the group SALES"));
    assert_eq!(stored(&scene, "sales").member("anna").unwrap().missing, 1);
    sets_item(&mut scene, ANNA, "<item jid='own@a.example' subscription='remove'/>");
    let anna = people(&scene, &[ANNA]);
    edits(&mut scene, "sales", Edit::Add(anna));
    assert_eq!(roster(&mut scene, ANNA), ["bert both SALES", "carl both SALES"]);
    assert_eq!(stored(&scene, "sales").member("anna").unwrap().missing, 0);
}

#[test]
fn removed_account_leaves_also_through_a_crash() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    sets(&mut scene, "sales", true, &[ANNA, BERT]);
    scene.loses_forwards = true;
    removes(&mut scene, BERT);
    scene.restarts();
    scene.loses_forwards = false;
    scene.come_online(&[ANNA, BERT]);
    assert_eq!(members(&scene, "sales"), ["anna"]);
    assert_eq!((roster(&mut scene, ANNA), roster(&mut scene, BERT)), (vec![], vec![]));
    assert!(!enters(&mut scene, BERT) && !bookmarks(&mut scene, BERT).contains(ROOM));
}

#[test]
fn new_account_inherits_no_update() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    scene.cut_off = Some((key(BERT), Vec::new()));
    sets(&mut scene, "sales", true, &[ANNA, BERT]);
    scene.cut_off = None;
    removes(&mut scene, BERT);
    scene.passes(1);
    scene.come_online(&[BERT]);
    scene.passes(10);
    assert_eq!(members(&scene, "sales"), ["anna"]);
    assert_eq!((roster(&mut scene, ANNA), roster(&mut scene, BERT)), (vec![], vec![]));
    assert!(!enters(&mut scene, BERT));
}

#[test]
fn late_report_of_a_removal_spares_the_new_account() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    sets(&mut scene, "sales", false, &[ANNA, BERT]);
    scene.loses_forwards = true;
    removes(&mut scene, BERT);
    scene.passes(1);
    scene.come_online(&[BERT]);
    sets(&mut scene, "sales", false, &[ANNA, BERT]);
    scene.loses_forwards = false;
    scene.passes(10);
    assert_eq!(roster(&mut scene, BERT), ["anna both SALES"]);
    assert_eq!(members(&scene, "sales"), ["anna", "bert"]);
}

#[test]
fn change_continues_after_a_crash() {
    for lost in [key(BERT), Key::Room(bare(ROOM))] {
        let mut scene = Scene::online(&[ANNA, BERT, CARL]);
        sets(&mut scene, "sales", true, &[ANNA, BERT]);
        scene.cut_off = Some((lost, Vec::new()));
        sets(&mut scene, "sales", true, &[ANNA, CARL]);
        assert_eq!(stored(&scene, "sales").pending().count(), 3);
        scene.restarts();
        scene.cut_off = None;
        scene.commands(groups::key(&bare(ANNA)), Command::Settle);
        assert_eq!(stored(&scene, "sales").pending().count(), 0);
        scene.come_online(&[ANNA, BERT, CARL]);
        assert_eq!(roster(&mut scene, ANNA), ["carl both SALES"]);
        assert_eq!(roster(&mut scene, BERT), [""; 0]);
        assert!(enters(&mut scene, CARL) && !enters(&mut scene, BERT));
    }
}

#[test]
fn late_update_changes_nothing() {
    for late in [key(BERT), Key::Room(bare(ROOM))] {
        let mut scene = Scene::online(&[ANNA, BERT]);
        sets(&mut scene, "sales", true, &[ANNA]);
        scene.cut_off = Some((late, Vec::new()));
        sets(&mut scene, "sales", true, &[ANNA, BERT]);
        let (late, updates) = scene.cut_off.take().unwrap();
        sets(&mut scene, "sales", true, &[ANNA]);
        scene.passes(10);
        assert!(!updates.is_empty());
        updates.into_iter().for_each(|update| scene.give(late.clone(), Event::Relay(update)));
        assert!(roster(&mut scene, BERT).is_empty() && !enters(&mut scene, BERT));
    }
}

#[test]
fn room_and_bookmark_follow_the_group() {
    let mut scene = Scene::online(&[ANNA, BERT, CARL]);
    comes_for(&mut scene, BERT, &[BOOKMARKS]);
    sets(&mut scene, "sales", true, &[BERT]);
    let bookmark =
        format!("<item id='{ROOM}'><conference xmlns='{BOOKMARKS}' name='SALES' autojoin='true'/></item>");
    assert!(events(&mut scene, BERT).concat().contains(&bookmark));
    sets(&mut scene, "sales", true, &[ANNA, BERT]);
    assert!(enters(&mut scene, ANNA) && enters(&mut scene, BERT) && !enters(&mut scene, CARL));

    edits(&mut scene, "sales", Edit::Configure { name: Some("Trade".into()), has_room: None });
    assert!(bookmarks(&mut scene, BERT).contains(&bookmark.replace("SALES", "Trade")));
    let info = format!(
        "<iq type='get' id='i' to='{ROOM}'><query xmlns='http://jabber.org/protocol/disco#info'/></iq>"
    );
    let info = answer(&mut scene, ANNA, &info);
    assert!(
        ["name='Trade'", "muc_membersonly", "muc_nonanonymous", "muc_hidden"]
            .iter()
            .all(|it| info.contains(it))
    );

    edits(&mut scene, "sales", Edit::Remove(vec!["bert".into()]));
    let got = scene.take(BERT).concat();
    assert!(got.contains("code='321'") && got.contains(&format!("<retract id='{ROOM}'/>")), "{got}");
    edits(&mut scene, "sales", Edit::Configure { name: None, has_room: Some(false) });
    assert!(scene.take(ANNA).concat().contains("code='321'") && !bookmarks(&mut scene, ANNA).contains(ROOM));
    edits(&mut scene, "sales", Edit::Configure { name: None, has_room: Some(true) });
    assert!(
        enters(&mut scene, ANNA) && !enters(&mut scene, BERT) && bookmarks(&mut scene, ANNA).contains(ROOM)
    );
}

#[test]
fn destroyed_room_returns_with_all_members() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    scene.hosts_mut().level = FormatLevel::V2;
    sets(&mut scene, "sales", true, &[ANNA]);
    orders(&mut scene, "owner", "<destroy/>");
    // At this level the room cannot ask, so it waits for the group's next change.
    assert!(!enters(&mut scene, ANNA) && stored(&scene, "sales").head.created.is_none());
    sets(&mut scene, "sales", true, &[ANNA, BERT]);
    assert!(enters(&mut scene, ANNA) && enters(&mut scene, BERT));
}

#[test]
fn group_never_takes_somebodys_room() {
    let mut scene = Scene::online(&[ANNA, CARL]);
    assert!(enters(&mut scene, CARL));
    sets(&mut scene, "sales", true, &[ANNA]);
    assert!(!stored(&scene, "sales").head.has_room && !bookmarks(&mut scene, ANNA).contains(ROOM));
    assert_eq!(scene.limits_reached, ["The group sales has no room: another room has its address."]);
}

#[test]
fn large_group_has_only_its_room() {
    let mut scene = Scene::online(&[ANNA, BERT]);
    sets(&mut scene, "sales", true, &[ANNA, BERT]);
    let many: Vec<String> = (0..499).map(|number| format!("u{number}@a.example")).collect();
    many.iter().for_each(|account| scene.account(account));
    let added = people(&scene, &many.iter().map(String::as_str).collect::<Vec<_>>());
    let locals = added.iter().map(|person| person.local.clone()).collect();
    edits(&mut scene, "sales", Edit::Add(added));
    assert!(scene.limits_reached[0].contains("more than 500 members"));
    scene.come_online(&["u498@a.example/x"]);
    for client in [ANNA, "u498@a.example/x"] {
        assert!(roster(&mut scene, client).is_empty() && bookmarks(&mut scene, client).contains(ROOM));
        assert!(enters(&mut scene, client));
    }
    edits(&mut scene, "sales", Edit::Remove(locals));
    assert_eq!(roster(&mut scene, ANNA), ["bert both SALES"]);
}

#[test]
fn directory_and_operator_leave_each_other_alone() {
    let mut scene = Scene::online(&[ANNA]);
    sets(&mut scene, "hand", false, &[ANNA]);
    assert_eq!(asks(&mut scene, "kept", true, put("kept", false, Vec::new())), Verdict::Stored(0));
    for (id, is_directory) in [("hand", true), ("kept", false)] {
        for edit in [put(id, false, Vec::new()), Edit::Add(people(&scene, &[ANNA])), Edit::Delete] {
            assert_eq!(asks(&mut scene, id, is_directory, edit), Verdict::OtherSource);
        }
    }
    assert_eq!(asks(&mut scene, "none", false, Edit::Delete), Verdict::NotFound);
    let crowd = (0..=groups::MEMBERS_MAX).map(|number| Person {
        local: format!("u{number}"),
        created: 0,
        name: None,
    });
    assert_eq!(asks(&mut scene, "hand", false, Edit::Add(crowd.collect())), Verdict::TooLarge);
    assert_eq!(members(&scene, "hand"), ["anna"]);
}
