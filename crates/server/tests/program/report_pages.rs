//! A report in the console: its messages, and the sanctions.

use stentor_testkit::checked::{address, wait_for};
use stentor_testkit::client::{TestClient, send_iq};

use crate::console_client::{ConsoleFixture, JULIET, between};
use crate::console_steps::ConsoleUser;

const ROMEO: &str = "romeo@example.org";
const ROOM: &str = "class@rooms.example.org";

/// Juliet reports an address, and maybe one of its messages. Returns the report's id once the list has `listed`.
fn report(console: &ConsoleFixture, reported: &str, message: Option<&str>, listed: &str) -> String {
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
    let sanctions = ["Dismiss", "Remove the message", "Ban from the room", "Disable", "Ban"];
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
