//! A game has a room for each guild, and declares its whole list of members after each change. Lena leads the guild, Omar
//! is an officer, Mia is a member, and Nico joins later.

use serde_json::{Value, json};

use super::app::App;
use super::backend::Backend;
use super::{account, room};

const MEMBERSHIP: &str = "room.membership";
const MEMBERSHIP_FIELDS: &[&str] = &["room", "person", "previous", "affiliation"];

/// Runs the story.
pub fn guild(mut backend: Backend) {
    let mut lena = guild_is_founded(&backend);
    newcomer_reads_nothing_earlier(&backend, &mut lena);
    cheater_is_banned_and_returns(&backend, &mut lena);
    member_is_promoted(&backend, &mut lena);
    mute_outlasts_a_crash(&mut backend, lena);
    others_are_removed(&backend);

    let last = ["guild nico member none", "guild omar admin none"];
    let mut events = backend.wait_for_events(MEMBERSHIP, MEMBERSHIP_FIELDS, &last);
    events.retain(|event| event.starts_with("guild "));
    let changes = [
        "lena none owner",
        "mia none member",
        "omar none admin",
        "nico none member",
        "mia member admin",
        "nico member none",
        "omar admin none",
    ];
    assert_eq!(events, changes.map(|change| format!("guild {change}")), "each change has one event");
}

/// The input of `room.set` for the guild. People are written as `name=Nickname`.
fn declaration(admins: &[&str], members: &[&str], notice: &str) -> Value {
    let people = |names: &[&str]| -> Vec<String> {
        names.iter().map(|person| person.replace('=', &(account("") + "="))).collect()
    };
    json!({
        "room": room("guild"),
        "roomname": "Night Watch",
        "hidehistory": true,
        "owners": people(&["lena=Lion"]),
        "admins": people(admins),
        "members": people(members),
        "remove_others": true,
        "notice": notice,
    })
}

/// Returns Lena's app, which stays open until the crash.
fn guild_is_founded(backend: &Backend) -> App {
    let mut apps = ["lena", "omar", "mia"].map(|name| backend.log_in(name));
    let founding = declaration(&["omar=Owl"], &["mia=Mouse"], "Willkommen");
    for _ in 0..2 {
        assert_eq!(
            backend.set_room(founding.clone()),
            ["lena owner Lion", "omar admin Owl", "mia member Mouse"]
        );
    }
    for app in &mut apps {
        app.sees(&["guild: Willkommen"]);
    }
    apps[0].writes(&room("guild"), "The key is under the mat");
    for app in &mut apps {
        app.sees(&["guild/Lion: The key is under the mat"]);
    }
    let [lena, omar, mia] = apps;
    omar.closes();
    mia.closes();
    lena
}

fn newcomer_reads_nothing_earlier(backend: &Backend, lena: &mut App) {
    let guild = room("guild");
    let mut nico = backend.log_in("nico");
    assert_eq!(nico.history(&guild), None);
    backend.set_room(declaration(&["omar=Owl"], &["mia=Mouse", "nico=Newt"], "Willkommen"));
    nico.sees(&["guild: Willkommen"]);
    assert_eq!(nico.history(&guild).unwrap(), [""; 0]);
    assert!(!nico.chats().concat().contains("key"));

    lena.writes(&guild, "Hello Newt");
    lena.sees(&["guild/Lion: Hello Newt"]);
    nico.sees(&["guild/Lion: Hello Newt"]);
    assert_eq!(nico.chats(), ["(1) guild/Lion: Hello Newt"]);
    assert_eq!(nico.history(&guild).unwrap(), ["guild/Lion: Hello Newt"]);
    assert_eq!(
        lena.history(&guild).unwrap(),
        ["guild/Lion: The key is under the mat", "guild/Lion: Hello Newt"]
    );
    nico.closes();
}

fn cheater_is_banned_and_returns(backend: &Backend, lena: &mut App) {
    let guild = room("guild");
    let mut nico = backend.log_in("nico");
    nico.writes(&guild, "Cheap gold");
    lena.sees(&["guild/Newt: Cheap gold"]);
    nico.sees(&["guild/Newt: Cheap gold"]);
    backend.call("user.ban", json!({ "jid": account("nico") }));
    nico.expect_disconnection();
    lena.sees(&["guild: a message is removed"]);
    assert!(backend.connect("nico").is_err());
    let members = backend.set_room(declaration(&["omar=Owl"], &["mia=Mouse", "nico=Newt"], "Willkommen"));
    assert_eq!(members[3], "nico member Newt banned");
    lena.writes(&guild, "Good riddance");
    lena.sees(&["guild/Lion: Good riddance"]);

    backend.call("user.unban", json!({ "jid": account("nico") }));
    let mut nico = backend.log_in("nico");
    nico.writes(&guild, "Sorry");
    nico.sees(&["guild: a message is removed", "guild/Newt: Sorry"]);
    lena.sees(&["guild/Newt: Sorry"]);
    assert!(!nico.history(&guild).unwrap().concat().contains("key"));
    nico.closes();
}

fn member_is_promoted(backend: &Backend, lena: &mut App) {
    let guild = room("guild");
    backend.call("chat.read", json!({ "jid": account("mia"), "with": guild }));
    let members = backend.set_room(declaration(&["omar=Owl", "mia=Marten"], &["nico=Newt"], "Befördert"));
    assert_eq!(members, ["lena owner Lion", "omar admin Owl", "mia admin Marten", "nico member Newt"]);
    let mut mia = backend.log_in("mia");
    mia.sees(&["guild: Befördert"]);
    mia.writes(&guild, "Thanks");
    mia.sees(&["guild/Marten: Thanks"]);
    lena.sees(&["guild/Marten: Thanks"]);
    assert_eq!(mia.history(&guild).unwrap()[0], "guild/Lion: The key is under the mat");
    mia.closes();
}

/// Mia mutes the guild, but not the officers' room. Its later message shows that the earlier one has been decided.
fn mute_outlasts_a_crash(backend: &mut Backend, mut lena: App) {
    backend.set_room(json!({ "room": room("officers"), "members": (["lena", "mia"].map(account)) }));
    backend.call("chat.mute", json!({ "jid": account("mia"), "with": room("guild") }));
    lena.writes(&room("guild"), "Raid at nine");
    lena.sees(&["guild/Lion: Raid at nine"]);
    backend.kill_owner_of(&room("guild"));
    drop(lena);
    backend.send("lena", &room("officers"), "Bring potions");

    let wanted = ["nico Raid at nine", "omar Raid at nine", "mia Bring potions"];
    let missed = backend.wait_for_events("room.message.missed", &["account", "body"], &wanted);
    assert!(!missed.contains(&"mia Raid at nine".to_owned()), "{missed:?}");
    let mut mia = backend.log_in("mia");
    mia.sees(&["guild/Lion: Raid at nine", "officers/lena: Bring potions"]);
    mia.closes();
}

fn others_are_removed(backend: &Backend) {
    let guild = room("guild");
    let mut nico = backend.log_in("nico");
    nico.sees(&["guild/Marten: Thanks", "guild/Lion: Raid at nine"]);
    let mut mia = backend.log_in("mia");
    let members = backend.set_room(declaration(&["mia=Marten"], &[], "Leb wohl"));
    assert_eq!(members, ["lena owner Lion", "mia admin Marten"]);
    nico.sees(&["guild: Leb wohl"]);

    mia.writes(&guild, "Just us now");
    mia.sees(&["guild/Marten: Just us now"]);
    assert_eq!(nico.history(&guild), None);
    assert_eq!(nico.chats(), [""; 0]);
    nico.closes();
    mia.closes();
}
