//! Two people chat from web browsers. One test uses the server's own page, Converse.js in a headless Chromium.
//! Others use the libraries of other web clients, xmpp.js, Strophe and Stanza, over WebSocket and BOSH. A further
//! test wakes a sleeping phone by its push service.

use std::path::Path;
use std::process::Command;

use stentor_cluster_tests::clients::{browser, libraries};
use stentor_cluster_tests::scripted_scenario;
use stentor_testkit::process::{child_command, free_address, run};
use stentor_testkit::server::{DOMAIN, StandaloneServer, TestServer, cluster};

const PASSWORD: &str = "a-plague-on-both-your-houses";

#[test]
#[ignore = "needs Chromium"]
fn two_people_chat_in_a_browser() {
    in_browser("story.mjs");
}

#[test]
#[ignore = "needs Chromium"]
fn invited_guest_arrives_in_a_private_chat() {
    in_browser("guest.mjs");
}

#[test]
#[ignore = "needs Chromium"]
fn page_shows_announcements_and_names() {
    in_browser("school.mjs");
}

#[test]
#[ignore = "needs Chromium"]
fn newcomer_accepts_invitations_and_reads_waiting_messages() {
    in_browser("newcomer.mjs");
}

#[test]
#[ignore = "needs Chromium"]
fn page_follows_changes_of_groups_while_it_is_closed() {
    in_browser("turnover.mjs");
}

#[test]
#[ignore = "needs Chromium"]
fn administrator_invites_resets_and_bans() {
    in_console("console.mjs", |_| vec![DOMAIN.to_owned()]);
}

#[test]
#[ignore = "needs Chromium"]
fn volunteer_sees_who_is_suspended_invited_or_loses_a_restriction() {
    in_console("club.mjs", |web| vec![format!("{web}/chat/"), DOMAIN.to_owned(), PASSWORD.to_owned()]);
}

#[test]
#[ignore = "needs Chromium"]
fn forms_that_are_tapped_twice_act_once() {
    in_console("double-tap.mjs", |web| vec![web.to_owned(), DOMAIN.to_owned()]);
}

#[test]
#[ignore = "needs Chromium"]
fn console_keeps_choices_and_shows_when_it_is_out_of_date() {
    in_console("console-state.mjs", |_| vec![DOMAIN.to_owned()]);
}

/// Runs a story with the link of `stentor console`, and with the further arguments for the server's web address.
fn in_console(story: &str, arguments: impl FnOnce(&str) -> Vec<String>) {
    let folder = browser().unwrap_or_else(|why| panic!("{why}"));
    let [web, admin] = [(); 2].map(|()| free_address().expect("a free port"));
    let chat = folder.join("node_modules/converse.js/dist");
    let settings = format!(
        "[web]\nlisten = ['{web}']\npublic_url = 'https://{web}'\naccount = true\nchat = '{}'\n[admin]\nlisten = ['{admin}']\n\
         [[profile]]\ncertificate = '{{domain}}.crt'\nkey = '{{domain}}.key'\n",
        chat.display()
    );
    let server = StandaloneServer::with(&settings).expect("it runs");
    server.add_user("alice", PASSWORD).expect("a new account");
    let printed = server.run_command(&["console"]).expect("a link");
    let mut node = child_command("node");
    node.arg(folder.join(story)).arg(printed.lines().next().unwrap_or_default());
    node.args(arguments(&format!("https://{web}")));
    println!("{}", scripted_scenario::run_script(&mut node, &server).unwrap_or_else(|why| panic!("{why}")));
}

#[test]
#[ignore = "needs Chromium"]
fn console_admin_tasks_and_account_self_service_work() {
    let folder = browser().unwrap_or_else(|why| panic!("{why}"));
    let [web, admin] = [(); 2].map(|()| free_address().expect("a free port"));
    let settings = format!(
        "[web]\nlisten = ['{web}']\npublic_url = 'https://{web}'\naccount = true\nname = 'Verona Club'\n\
         terms_url = 'https://example.org/terms'\n[admin]\nlisten = ['{admin}']\n"
    );
    let server = StandaloneServer::with(&settings).expect("it runs");
    for name in ["juliet", "romeo"] {
        server.add_user(name, PASSWORD).expect("a new account");
    }
    let [juliet, romeo, room] =
        ["juliet@", "romeo@", "lounge@rooms."].map(|start| format!("{start}{DOMAIN}"));
    let run = |words: &[&str]| server.run_command(words).expect("it is done");
    run(&["user", "befriend", &juliet, &romeo]);
    run(&["admin", "add", &juliet, "--role", "read"]);
    run(&["message", "send", &juliet, &romeo, "Wherefore?"]);
    run(&["room", "create", &room, "--owner", &juliet]);
    run(&["room", "post", &room, "nurse", "<i>Hello</i>"]);
    let report = "<iq type='set' id='1'><block xmlns='urn:xmpp:blocking'><item jid='pills@spam.example'><report \
                  xmlns='urn:xmpp:reporting:1' reason='urn:xmpp:reporting:spam'/></item></block></iq>";
    run(&["stanza", "send", &juliet, report]);
    let slot = format!(
        "<iq type='get' id='2' to='upload.{DOMAIN}'><request xmlns='urn:xmpp:http:upload:0' filename='a' size='4'/></iq>"
    );
    let slot = run(&["stanza", "send", &juliet, &slot]);
    let link = run(&["console"]);
    let mut node = child_command("node");
    node.arg(folder.join("office.mjs")).arg(link.lines().next().unwrap_or_default());
    node.args([&format!("https://{web}"), DOMAIN, PASSWORD, &slot]);
    println!("{}", scripted_scenario::run_script(&mut node, &server).unwrap_or_else(|why| panic!("{why}")));
}

/// Loads the page as many times as the environment variable `RELOADS` says.
#[test]
#[ignore = "needs Chromium"]
fn page_survives_repeated_reloads() {
    in_browser("reloads.mjs");
}

#[test]
#[ignore = "needs web libraries"]
fn disabled_account_cannot_log_in() {
    with_libraries("disabled.mjs");
}

#[test]
#[ignore = "needs web libraries"]
fn two_people_chat_through_web_libraries() {
    with_libraries("story.mjs");
}

#[test]
#[ignore = "needs web libraries"]
fn xmpp_js_with_defaults_logs_in_chats_and_logs_out() {
    with_libraries("readme-xmpp-js.mjs");
}

#[test]
#[ignore = "needs web libraries"]
fn stanza_js_with_defaults_logs_in_chats_and_logs_out() {
    with_libraries("readme-stanza.mjs");
}

#[test]
#[ignore = "needs web libraries"]
fn push_service_wakes_a_sleeping_phone() {
    with_libraries("push.mjs");
}

#[test]
#[ignore = "needs PostgreSQL, web libraries"]
fn bosh_session_continues_at_any_member() {
    let folder = libraries().unwrap_or_else(|why| panic!("{why}"));
    let names = ["a", "b"];
    let mut cluster = cluster(&names).expect("a cluster");
    cluster.start(&names).expect("it runs");
    for user in ["alice", "bob"] {
        cluster.add_user(user, PASSWORD).expect("a new account");
    }
    let urls = names.map(|name| format!("https://{}", cluster.web_address(name))).join(",");
    let mut node = Command::new("node");
    node.env("NODE_EXTRA_CA_CERTS", cluster.ca_file());
    node.arg(folder.join("members.mjs")).args([&urls, DOMAIN, PASSWORD]);
    let output = run(&mut node)
        .unwrap_or_else(|why| panic!("{why}\n{}\n{}", cluster.log_tail("a"), cluster.log_tail("b")));
    println!("{output}");
}

/// Runs a script that uses the server's own page.
fn in_browser(name: &str) {
    let folder = browser().unwrap_or_else(|why| panic!("{why}"));
    run_script(&folder, name, "/chat/", &folder.join("node_modules/converse.js/dist"));
}

/// Runs a script that uses the libraries of other web clients.
fn with_libraries(name: &str) {
    let folder = libraries().unwrap_or_else(|why| panic!("{why}"));
    run_script(&folder, name, "", Path::new("none"));
}

/// Runs a script from the folder against a new server. The script gets the URL of this path.
fn run_script(folder: &Path, name: &str, path: &str, chat: &Path) {
    let address = free_address().expect("a free port");
    let server = StandaloneServer::with_chat(address, chat).expect("it runs");
    let [alice, bob] = ["alice", "bob"].map(|name| {
        server.add_user(name, PASSWORD).expect("a new account");
        format!("{name}@{DOMAIN}")
    });
    server.run_command(&["user", "befriend", &alice, &bob]).expect("they know each other");
    for name in ["carol", "push"] {
        server.add_user(name, PASSWORD).expect("a new account");
    }
    let mut node = child_command("node");
    node.env("NODE_EXTRA_CA_CERTS", server.ca_file());
    node.arg(folder.join(name)).args([&format!("https://{address}{path}"), DOMAIN, PASSWORD]);
    match scripted_scenario::run_script(&mut node, &server) {
        Ok(output) => println!("{output}"),
        Err(why) => panic!(
            "{why}\n--- log of the server:\n{}",
            std::fs::read_to_string(server.log()).unwrap_or_default()
        ),
    }
}
