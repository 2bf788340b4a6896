//! Ben's weeks with a phone. Unless a step says otherwise, the app is in the background.

use super::apps::App;
use super::other_server::{CLUB, PUB};
use super::phone::{BEN, Phone, RINGS, STOPS_RINGING, WAKES_IN_VAIN};
use super::prosody;
use super::world::{ANN, FAMILY, NEIGHBOURS, World};
use stentor_engine::EntityCommand;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::accounts::{DisableAccount, EnableAccount, RemoveDevice};
use stentor_scenarios::bare;
use stentor_xmpp::ns;

const BOARD: &str = "board@rooms.a.example";
const MEMBERS_ONLY: &str = "muc#roomconfig_membersonly";
const HOUR: u64 = 3_600;
const DAY: u64 = 24 * HOUR;
/// Seconds after which the other server responds during a long wait. After a minute, it would count as unreachable.
const RESPONSE_TIME: u64 = 50;

#[test]
fn weeks_with_conversations() {
    weeks_with(App::Conversations);
}

#[test]
fn weeks_with_monal() {
    weeks_with(App::Monal);
}

#[test]
fn weeks_with_snikket() {
    weeks_with(App::Snikket);
}

#[test]
fn move_from_prosody_with_conversations() {
    moves_here_with(App::Conversations);
}

#[test]
fn move_from_prosody_with_monal() {
    moves_here_with(App::Monal);
}

#[test]
fn move_from_snikket_with_snikket() {
    moves_here_with(App::Snikket);
}

fn weeks_with(app: App) {
    let mut world = World::new(app);
    installs_and_chats(&mut world);
    gets_messages(&mut world);
    gets_messages_from_another_server(&mut world);
    gets_notices_of_a_room(&mut world);
    mutes_a_room(&mut world);
    gets_calls(&mut world);
    adds_a_tablet(&mut world);
    leaves_the_phone_off_overnight(&mut world);
    loses_the_tablet(&mut world);
    gets_disabled_and_enabled(&mut world);
    stays_away_for_a_month(&mut world);
    unmutes_a_room(&mut world);
    if app.uses_tigase_push() {
        turns_push_of_a_room_off_and_on(&mut world);
    } else {
        gets_dropped_by_a_remote_room(&mut world);
    }
    logs_out_and_in(&mut world);
    adds_and_removes_a_device(&mut world);
    world.ends();
}

fn installs_and_chats(world: &mut World) {
    world.scenario.account(BEN);
    world.scenario.befriends(BEN, bare(ANN).as_str());
    world.ann_creates(FAMILY, &[MEMBERS_ONLY]);
    world.ann_creates(NEIGHBOURS, &["{urn:stentor:room-config:0}subscribemembers"]);
    world.ann_affiliates_ben(FAMILY, "member");
    world.uses(0, |phone, scenario| {
        for room in [FAMILY, CLUB, PUB] {
            phone.joins_by_hand(scenario, room);
        }
        phone.joins_by_bookmark(scenario, NEIGHBOURS);
        phone.sends(scenario, &format!("<message to='{ANN}' type='chat'><body>Hello</body></message>"));
        assert!(scenario.take(ANN).concat().contains("<body>Hello</body>"));
        scenario.sends(ANN, &format!("<message to='{BEN}' type='chat'><body>Welcome</body></message>"));
    });
    world.expect_alerts("chat in the open app", &[&[]]);
    world.expect_unread("chat in the open app", 0, &["Welcome"]);
    world.uses(0, |_, scenario| {
        let item =
            format!("<query xmlns='{}'><item jid='{BEN}' affiliation='member'/></query>", ns::MUC_ADMIN);
        scenario.sends(ANN, &format!("<iq type='set' id='a' to='{NEIGHBOURS}'>{item}</iq>"));
    });
    world.expect_alerts("becoming a member while in the room", &[&[]]);
}

fn gets_messages(world: &mut World) {
    const FILE: &str = "https://a.example/cake.jpg";
    world.ann_writes("Are you there?");
    world.expect_alerts("direct message", &[&["Are you there?"]]);
    world.ann_says(FAMILY, "Dinner");
    world.expect_alerts("room", &[&["Dinner"]]);
    world.ann_says(NEIGHBOURS, "Parcel");
    world.expect_alerts("room that subscribes its members", &[&["Parcel"]]);
    world.ann_mentions_ben(FAMILY, "ben, come");
    world.expect_alerts("mention", &[&["ben, come"]]);
    world.ann_shares(FILE);
    world.expect_alerts("file", &[&[FILE]]);
    world.expect_unread("messages", 0, &["Are you there?", "Dinner", "Parcel", "ben, come", FILE]);
}

fn gets_messages_from_another_server(world: &mut World) {
    world.eve_says(CLUB, "Chess");
    world.expect_alerts("remote room that reaches absent members", &[&["Chess"]]);
    world.eve_says(PUB, "Quiz");
    // The manual names this limitation: Snikket has left the room, which sends it nothing.
    let expected: &[&str] = if world.app == App::Snikket { &[] } else { &["Quiz"] };
    world.expect_alerts("remote room", &[expected]);
    world.expect_unread("remote rooms", 0, &["Chess", "Quiz"]);
}

fn gets_notices_of_a_room(world: &mut World) {
    let added = format!("You are now a member of the room {BOARD}.");
    let removed = format!("You are no longer a member of the room {BOARD}.");
    let destroyed = format!("The room {BOARD} was destroyed, and its messages were deleted.");
    world.ann_creates(BOARD, &[]);
    for (affiliation, text) in [("member", &added), ("none", &removed), ("member", &added)] {
        world.ann_affiliates_ben(BOARD, affiliation);
        world.expect_alerts("notice of an affiliation", &[&[text]]);
    }
    world.ann_requests(BOARD, ns::MUC_OWNER, "<destroy/>");
    world.expect_alerts("notice of a room's end", &[&[&destroyed]]);
    world.expect_unread("notices", 0, &[&added, &removed, &added, &destroyed]);
}

fn mutes_a_room(world: &mut World) {
    world.uses(0, |phone, scenario| phone.mutes(scenario, NEIGHBOURS));
    // The app joins the muted room again.
    world.expect_unread("muting", 0, &[]);
    world.ann_says(NEIGHBOURS, "Gossip");
    let expected: &[&str] = if world.app == App::Conversations { &[WAKES_IN_VAIN] } else { &[] };
    world.expect_alerts("muted room", &[expected]);
    world.ann_says(FAMILY, "Lunch");
    world.expect_alerts("room that is not muted", &[&["Lunch"]]);
    world.expect_unread("muted room", 0, &["Gossip", "Lunch"]);
}

fn gets_calls(world: &mut World) {
    world.ann_signals("propose", "answered");
    world.ben_answers("answered");
    world.expect_alerts("answered call", &[&[RINGS]]);
    world.ann_signals("propose", "declined");
    world.ben_declines();
    world.expect_alerts("declined call", &[&[RINGS]]);
    world.ann_signals("propose", "missed");
    world.ann_signals("retract", "missed");
    world.expect_alerts("missed call", &[&[RINGS, STOPS_RINGING]]);
    world.expect_unread("calls", 0, &[]);
}

fn adds_a_tablet(world: &mut World) {
    world.phones.push(Phone::new(world.app, "tablet"));
    world.uses(1, |tablet, scenario| tablet.joins_by_bookmark(scenario, FAMILY));
    let history = ["Welcome", "Are you there?", "https://a.example/cake.jpg", "Dinner", "ben, come", "Lunch"];
    world.expect_unread("history on the tablet", 1, &history);
    world.ann_writes("Two devices");
    world.expect_alerts("direct message to two devices", &[&["Two devices"], &["Two devices"]]);
    world.ann_says(FAMILY, "Tea");
    world.expect_alerts("room on two devices", &[&["Tea"], &["Tea"]]);
    world.uses(1, |tablet, scenario| {
        tablet.sends(
            scenario,
            &format!("<message to='{FAMILY}' type='groupchat'><body>Coming</body></message>"),
        );
        tablet.sends(scenario, &format!("<message to='{ANN}' type='chat'><body>Yes</body></message>"));
    });
    world.expect_alerts("own messages", &[&[], &[]]);
    world.ann_signals("propose", "both");
    world.ben_answers("both");
    world.expect_alerts("call to two devices", &[&[RINGS], &[RINGS, STOPS_RINGING]]);
    for index in 0..2 {
        world.expect_unread("two devices", index, &["Two devices", "Tea"]);
    }
}

fn leaves_the_phone_off_overnight(world: &mut World) {
    world.phones[0].switches_off(&mut world.scenario);
    let evening = world.scenario.now.unix;
    world.ann_writes("Good night");
    world.ann_says(FAMILY, "Lights out");
    world.expect_alerts("phone is off", &[&[], &["Good night", "Lights out"]]);
    let answered = world.scenario.now.unix;
    world.uses(1, |tablet, scenario| {
        tablet.sends(scenario, &format!("<message to='{ANN}' type='chat'><body>Sleep well</body></message>"));
    });
    world.waits(8 * HOUR, RESPONSE_TIME);
    for index in 0..2 {
        world.expect_unread("morning", index, &["Good night", "Lights out"]);
    }
    world.expect_time("morning", &["Good night", "Lights out"], evening);
    world.expect_time("morning, own message", &["Sleep well"], answered);
}

/// Ben logs in again on his phone, and is then reached as before. The stolen tablet stays silent.
fn returns_after_losing_access(world: &mut World, step: &str, waiting: &str) {
    world.phones[0].knows_password = true;
    let notice = "Push notifications to the device phone, through push@b.example/app, are on again. If that device is \
                  not your Snikket or Siskin, remove it from your account.";
    let expected: &[&str] = if world.app == App::Snikket { &[waiting, notice] } else { &[waiting] };
    world.expect_unread(step, 0, expected);
    world.ann_writes("Back?");
    world.expect_alerts(&format!("{step}, direct message"), &[&["Back?"], &[]]);
    world.ann_says(FAMILY, "Supper");
    world.expect_alerts(&format!("{step}, room"), &[&["Supper"], &[]]);
    world.ann_signals("propose", step);
    world.ben_declines();
    world.expect_alerts(&format!("{step}, call"), &[&[RINGS], &[]]);
    world.expect_unread(step, 0, &["Back?", "Supper"]);
    world.expect_unread(&format!("{step}, stolen tablet"), 1, &[]);
}

fn loses_the_tablet(world: &mut World) {
    world.scenario.command(BEN, EntityCommand::SetCredentials("{}".into(), None));
    for phone in &mut world.phones {
        phone.knows_password = false;
    }
    world.ann_writes("Secret");
    world.expect_alerts("before the new password is entered", &[&[], &[]]);
    returns_after_losing_access(world, "new password", "Secret");
}

fn gets_disabled_and_enabled(world: &mut World) {
    world.scenario.command(BEN, EntityCommand::Request(DisableAccount { reason: None, cause: None }.to_iq()));
    world.phones[0].knows_password = false;
    world.ann_writes("Where are you?");
    world.expect_alerts("disabled", &[&[], &[]]);
    world.scenario.command(BEN, EntityCommand::Request(EnableAccount {}.to_iq()));
    returns_after_losing_access(world, "enabled again", "Where are you?");
}

fn stays_away_for_a_month(world: &mut World) {
    world.phones[0].switches_off(&mut world.scenario);
    world.ann_writes("First day");
    world.ann_says(FAMILY, "First week");
    world.eve_says(PUB, "Darts");
    world.waits(15 * DAY, RESPONSE_TIME);
    world.ann_writes("Half time");
    world.ann_says(FAMILY, "Third week");
    world.eve_says(CLUB, "Cards");
    world.waits(15 * DAY, RESPONSE_TIME);
    world.expect_unread(
        "a month away",
        0,
        &["First day", "First week", "Darts", "Half time", "Third week", "Cards"],
    );
    world.expect_alerts("return after a month", &[&[], &[]]);
    world.ann_says(FAMILY, "Home again");
    world.expect_alerts("room after a month", &[&["Home again"], &[]]);
    world.ann_signals("propose", "home");
    world.ben_answers("home");
    world.expect_alerts("call after a month", &[&[RINGS], &[]]);
}

fn unmutes_a_room(world: &mut World) {
    world.uses(0, |phone, scenario| phone.unmutes(scenario, NEIGHBOURS));
    world.ann_says(NEIGHBOURS, "Street party");
    world.expect_alerts("room that is no longer muted", &[&["Street party"], &[]]);
    world.expect_unread("room that is no longer muted", 0, &["Home again", "Street party"]);
}

/// Ben stays in both private groups, and reads them when he opens the app.
fn turns_push_of_a_room_off_and_on(world: &mut World) {
    for (room, quiet, loud) in [(FAMILY, "Chatter", "Fire"), (NEIGHBOURS, "Bins", "Flood")] {
        world.uses(0, |phone, scenario| phone.turns_room_push_off(scenario, room));
        world.ann_says(room, quiet);
        world.expect_alerts("push of a room is off", &[&[], &[]]);
        world.expect_unread("push of a room is off", 0, &[quiet]);
        world.uses(0, |phone, scenario| phone.turns_room_push_on(scenario, room));
        world.ann_says(room, loud);
        world.expect_alerts("push of a room is on again", &[&[loud], &[]]);
        world.expect_unread("push of a room is on again", 0, &[loud]);
    }
}

/// The server notices it by a ping after a quarter of an hour, and wakes the app, which rejoins.
fn gets_dropped_by_a_remote_room(world: &mut World) {
    world.other_server.drops_occupants(PUB);
    world.waits(20 * 60, RESPONSE_TIME);
    world.expect_alerts("remote room has dropped the phone", &[&[WAKES_IN_VAIN], &[]]);
    world.eve_says(PUB, "Open again");
    world.expect_alerts("remote room after the drop", &[&["Open again"], &[]]);
    world.expect_unread("remote room after the drop", 0, &["Open again"]);
}

fn logs_out_and_in(world: &mut World) {
    world.uses(0, Phone::logs_out);
    world.ann_writes("Gone?");
    world.expect_alerts("logged out", &[&[], &[]]);
    world.expect_unread("logged in again", 0, &["Gone?"]);
    world.ann_writes("There you are");
    world.expect_alerts("logged in again", &[&["There you are"], &[]]);
}

fn adds_and_removes_a_device(world: &mut World) {
    world.phones.push(Phone::new(world.app, "spare"));
    world.uses(2, |spare, scenario| spare.joins_by_hand(scenario, FAMILY));
    world.ann_writes("Both");
    world.expect_alerts("spare phone", &[&["Both"], &[], &["Both"]]);
    world.scenario.command(BEN, EntityCommand::Request(RemoveDevice { id: "/spare".to_owned() }.to_iq()));
    world.ann_writes("Only one");
    world.ann_says(FAMILY, "Just us");
    world.expect_alerts("spare phone is removed", &[&["Only one", "Just us"], &[], &[]]);
}

/// The app notices nothing of the move, except that its stream is gone.
fn moves_here_with(app: App) {
    let mut world = World::new(app);
    world.phones[0].is_registered = true;
    world.phones[0].rooms.extend([FAMILY, NEIGHBOURS]);
    prosody::import(&mut world.scenario, app);
    world.expect_alerts("import", &[&[]]);
    world.ann_writes("Moved");
    world.expect_alerts("direct message before the first login", &[&["Moved"]]);
    world.expect_unread("first login", 0, &["Moved"]);
    for (room, text) in [(FAMILY, "Dinner"), (NEIGHBOURS, "Parcel")] {
        world.ann_enters(room);
        world.ann_says(room, text);
        world.expect_alerts("imported room", &[&[text]]);
    }
    world.ann_signals("propose", "moved");
    world.ben_declines();
    world.expect_alerts("call after the move", &[&[RINGS]]);
    world.expect_unread("after the move", 0, &["Dinner", "Parcel"]);
    world.ends();
}
