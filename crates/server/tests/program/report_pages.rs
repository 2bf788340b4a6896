//! A report in the console: its messages, and the sanctions.

use stentor_testkit::checked::{address, wait_for, web};
use stentor_testkit::client::{TestClient, send_iq};

use crate::console_client::{ConsoleFixture, JULIET, between};
use crate::console_steps::ConsoleUser;

const ROMEO: &str = "romeo@example.org";
const ROOM: &str = "class@rooms.example.org";

/// Juliet reports an address, and maybe one of its messages. Returns the report's id once the list has `listed`.
pub(crate) fn report(
    console: &ConsoleFixture,
    reported: &str,
    message: Option<&str>,
    listed: &str,
) -> String {
    let id = message
        .map(|id| format!("<stanza-id xmlns='urn:xmpp:sid:0' by='{JULIET}' id='{id}'/>"))
        .unwrap_or_default();
    let report =
        format!("<report xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:abuse'>{id}</report>");
    let mut juliet = TestClient::bound(&console.server, address("reports"), &format!("{JULIET}/reports"));
    send_iq(
        &mut juliet,
        "",
        "set",
        &format!("<block xmlns='urn:xmpp:blocking'><item jid='{reported}'>{report}</item></block>"),
    );
    let newest = || console.server.run_json(&["report", "list"])[0].clone();
    wait_for("the report", || newest().to_string().contains(listed));
    newest()["id"].as_str().unwrap().to_owned()
}

#[test]
fn report_about_a_room_message_offers_sanctions_from_mild_to_severe() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    server.ensure_account(ROMEO);
    console.run(&format!("room create {ROOM} --owner {JULIET}"), "");
    let mut romeo = TestClient::online(server, address("reports"), &format!("{ROMEO}/a"));
    romeo.send(&format!("<presence to='{ROOM}/Ro'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    romeo.read_until("<subject");
    for text in ["&lt;b&gt;An insult", "Homework"] {
        romeo.send(&format!("<message to='{ROOM}' type='groupchat'><body>{text}</body></message>"));
    }
    romeo.read_until("Homework");
    let insult = server.run_json(&["room", "history", ROOM, "--text", "insult"]);
    let id = report(&console, &format!("{ROOM}/Ro"), insult[0]["id"].as_str(), ROMEO);

    let moderator = ConsoleUser::new(&console, console.log_in_by_link("--role moderate"));
    let page = moderator.follow(&moderator.open("reports"), "Review");
    assert!(page.contains("&#60;b&#62;An insult") && !page.contains("Homework"), "{page}");
    let sanctions =
        ["Dismiss", "Remove the message", "Mute in the room", "Ban from the room", "Mute", "Disable", "Ban"];
    assert!(sanctions.map(|label| page.find(&format!(">{label}</a>")).expect(label)).is_sorted());
    let other_tenant = console.log_in_by_link("--domain example.net");
    assert_eq!(console.get(&other_tenant, &format!("reports?show={id}")).status, 403);

    let form = moderator.follow(&page, "Remove the message");
    assert!(form.contains("An insult"), "{form}");
    moderator.submit(&form, "_sure=yes");
    romeo.read_until("<retract");
    let history = moderator.open(&format!("do/room.history?room={ROOM}"));
    let rows = between(&history, "<tbody>", "</tbody>").unwrap();
    assert_eq!(["<tr>", ">Removed<", ">Remove<"].map(|part| rows.matches(part).count()), [2, 1, 1], "{rows}");
    let after = moderator.open(&format!("reports?show={id}"));
    assert!(!after.contains("Remove the message"));
    assert!(after.contains("An insult") && after.contains("Only this report still has it"), "{after}");

    moderator.submit(&moderator.follow(&page, "Mute in the room"), "");
    romeo.read_until("role='visitor'");
    let mute = moderator.follow(&page, "Mute");
    assert!(moderator.refusal(&mute, "until=soon").contains("a duration such as"));
    moderator.submit(&mute, "reason=Insults");
    romeo.read_until("Reason: Insults");
    let muted = moderator.follow(&moderator.open("reports"), "Muted people");
    assert!(muted.contains("Insults") && muted.contains(ROOM), "{muted}");
    for page in [format!("accounts?show={ROMEO}"), format!("rooms?show={ROOM}")] {
        moderator.submit(&moderator.follow(&moderator.open(&page), "Lift the mute"), "");
    }
    romeo.read_until("role='participant'");
    assert!(moderator.open("do/user.muted").contains("Nobody is muted."));

    moderator.submit(&moderator.follow(&page, "Ban from the room"), "");
    romeo.read_until("outcast");
    moderator.submit(&moderator.follow(&page, "Disable"), "");
    assert!(romeo.read_to_end().contains("the account is disabled"));
    moderator.submit(&moderator.follow(&page, "Dismiss"), "_sure=yes");
    assert!(moderator.open("reports").contains("There are no open reports"));
    console.stop(&[]);
}

#[test]
fn moderator_reads_only_the_private_messages_that_were_reported() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    server.ensure_account(ROMEO);
    let found = |text: &str| server.run_json(&["archive", "search", JULIET, text])[0].clone();
    for (from, to, text) in [(ROMEO, JULIET, "Secret"), (JULIET, ROMEO, "Reply"), (ROMEO, JULIET, "Insult")] {
        console.run(&format!("message send {from} {to} {text}"), "");
        wait_for(text, || found(text).is_object());
    }
    let shown = |role: &str, id: &str| {
        let page = console
            .get(&console.log_in_by_link(&format!("--role {role}")), &format!("reports?show={id}"))
            .body;
        ["Secret", "Reply", "Insult"].map(|text| page.contains(&format!(">{text}<")))
    };
    let unnamed = report(&console, ROMEO, None, "\"messages\":[]");
    assert_eq!(
        [shown("moderate", &unnamed), shown("administer", &unnamed)],
        [[false; 3], [true, false, true]]
    );
    let named = report(&console, ROMEO, found("Insult")["id"].as_str(), "\"messages\":[\"");
    assert_eq!(shown("moderate", &named), [false, false, true]);
    // Only what the reporter has handed over outlasts her chat.
    console.run(&format!("chat delete {JULIET} {ROMEO}"), "");
    assert_eq!(
        [shown("administer", &unnamed), shown("moderate", &named)],
        [[false; 3], [false, false, true]]
    );
    assert!(server.run_json(&["audit", "--operation", "report.show"])[0].is_object());
    console.stop(&[]);
}

#[test]
fn report_without_a_message_keeps_the_last_ones_of_the_room_until_an_erasure_ends_it() {
    let console = ConsoleFixture::with(&[("STENTOR__ADMIN__UNDO_DELETE_DAYS", "0")]);
    let server = &console.server;
    server.ensure_account(ROMEO);
    console.run(&format!("room create {ROOM} --owner {JULIET}"), "");
    let mut romeo = TestClient::online(server, address("reports"), &format!("{ROMEO}/a"));
    romeo.send(&format!("<presence to='{ROOM}/Ro'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    romeo.read_until("<subject");
    romeo.send(&format!(
        "<message to='{ROOM}' type='groupchat'><body>{}</body></message>",
        "Insult ".repeat(1_000)
    ));
    romeo.read_until("</body>");
    let id = report(&console, &format!("{ROOM}/Ro"), None, ROMEO);
    console.run(&format!("room clear-history {ROOM}"), "");
    let shown = server.run_json(&["report", "show", &id]);
    let text = shown["messages"][0]["text"].as_str().unwrap_or_else(|| panic!("{shown}"));
    assert!(text.starts_with("Insult") && text.ends_with("[truncated after 4096 bytes]"), "{text}");
    assert_eq!(shown["removed"][0], shown["messages"][0]["id"]);

    let admin = ConsoleUser::new(&console, console.log_in_by_link(""));
    assert!(
        admin.follow(&admin.open(&format!("accounts?show={ROMEO}")), "Delete").contains("Review the report")
    );
    let erased = server.run_json(&["user", "delete", ROMEO, "--everywhere"]);
    assert!(erased["warnings"].to_string().contains(&format!("1 open report: {id} by {JULIET}")), "{erased}");
    console.stop(&[]);
}

/// Romeo, as the occupant Ro of his own room.
fn romeo_in_room(console: &ConsoleFixture) -> TestClient {
    console.server.ensure_account(ROMEO);
    console.run(&format!("room create {ROOM} --owner {ROMEO}"), "");
    let mut romeo = TestClient::online(&console.server, address("reports"), &format!("{ROMEO}/a"));
    romeo.send(&format!("<presence to='{ROOM}/Ro'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    romeo.read_until("<subject");
    romeo
}

#[test]
fn removed_message_takes_its_authors_file_offline_and_no_other() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let mut romeo = romeo_in_room(&console);
    let mut juliet = TestClient::bound(server, address("reports"), &format!("{JULIET}/camera"));
    let foreign = web::upload(server, &mut juliet);
    let [posted, private, unrelated] = [(); 3].map(|()| web::upload(server, &mut romeo));
    let oob = format!("<x xmlns='jabber:x:oob'><url>https://example.org{posted}</url></x>");
    let body = format!("<body>Look at https://example.org{foreign}</body>");
    romeo.send(&format!("<message to='{ROOM}' type='groupchat'>{body}{oob}</message>"));
    romeo.read_until("Look at");
    let message = server.run_json(&["room", "history", ROOM]);
    report(&console, &format!("{ROOM}/Ro"), message[0]["id"].as_str(), ROMEO);

    let moderator = ConsoleUser::new(&console, console.log_in_by_link("--role moderate"));
    let page = moderator.follow(&moderator.open("reports"), "Review");
    assert_eq!(page.matches(">Delete the file<").count(), 1, "{page}");
    let result = moderator.submit(&moderator.follow(&page, "Remove the message"), "_sure=yes");
    assert!(result.contains("with 1 file"), "{result}");
    let served = || [&posted, &private, &unrelated, &foreign].map(|file| web::is_served(server, file));
    assert_eq!(served(), [false, true, true, true]);

    romeo.send(&format!(
        "<message to='{JULIET}' type='chat'><body>Mine: https://example.org{private}</body></message>"
    ));
    let found = || server.run_json(&["archive", "search", JULIET, "Mine"])[0].clone();
    wait_for("the direct message", || found().is_object());
    let id = report(&console, ROMEO, found()["id"].as_str(), &format!("\"reported\":\"{ROMEO}"));
    let page = moderator.open(&format!("reports?show={id}"));
    moderator.submit(&moderator.follow(&page, "Delete the file"), "_sure=yes");
    assert_eq!(served(), [false, false, true, true]);
    console.stop(&[]);
}

#[test]
fn removed_message_takes_the_files_of_its_corrections_offline() {
    let console = ConsoleFixture::start();
    let server = &console.server;
    let mut romeo = romeo_in_room(&console);
    let files = [(); 3].map(|()| web::upload(server, &mut romeo));
    let replace = "<replace xmlns='urn:xmpp:message-correct:0' id='m0'/>";
    for (number, (file, more)) in files.iter().zip(["", replace, ""]).enumerate() {
        let body = format!("<body>Picture{number} https://example.org{file}</body>");
        romeo.send(&format!("<message to='{ROOM}' type='groupchat' id='m{number}'>{body}{more}</message>"));
        romeo.read_until(&format!("Picture{number}"));
    }
    let history = server.run_json(&["room", "history", ROOM]);
    let original =
        history.as_array().unwrap().iter().find(|message| message.to_string().contains("Picture0"));
    let id = original.unwrap_or_else(|| panic!("{history}"))["id"].as_str().unwrap();
    assert_eq!(server.run_json(&["room", "retract", ROOM, id])["deleted_files"], 2);
    assert_eq!(files.map(|file| web::is_served(server, &file)), [false, false, true]);
    console.stop(&[]);
}

#[test]
fn reported_subject_is_shown_and_removed_after_its_author_has_left() {
    let console = ConsoleFixture::start();
    let mut romeo = romeo_in_room(&console);
    romeo.send(&format!("<message to='{ROOM}' type='groupchat'><subject>Juliet stinks</subject></message>"));
    // The subject is not among his last messages, and those who enter get it without an id.
    for number in 0..6 {
        romeo.send(&format!("<message to='{ROOM}' type='groupchat'><body>Text {number}</body></message>"));
    }
    romeo.send(&format!("<presence to='{ROOM}/Ro' type='unavailable'/>"));
    romeo.read_until("unavailable");
    let mut juliet = TestClient::online(&console.server, address("reports"), &format!("{JULIET}/room"));
    juliet
        .send(&format!("<presence to='{ROOM}/Jule'><x xmlns='http://jabber.org/protocol/muc'/></presence>"));
    juliet.read_until("Juliet stinks");
    report(&console, &format!("{ROOM}/Ro"), None, ROMEO);

    let moderator = ConsoleUser::new(&console, console.log_in_by_link("--role moderate"));
    let page = moderator.follow(&moderator.open("reports"), "Review");
    assert!(page.contains("Subject: Juliet stinks") && !page.contains("Removed since"), "{page}");
    moderator.submit(&moderator.follow(&page, "Remove the subject"), "_sure=yes");
    juliet.read_until("<subject/>");
    console.stop(&[]);
}
