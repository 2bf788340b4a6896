//! The web chat behind a proxy that cuts and stalls its link, with a server that restarts.

use std::path::PathBuf;

use stentor_cluster_tests::clients::{browser, firefox};
use stentor_cluster_tests::scripted_scenario::run_script_with_restarts;
use stentor_testkit::process::{child_command, free_address, last_lines};
use stentor_testkit::server::{DOMAIN, StandaloneServer, TestServer};

const PASSWORD: &str = "a-plague-on-both-your-houses";
/// The number of the server's log lines that a failure shows.
const LOG_LINES: usize = 40;

#[test]
#[ignore = "needs Chromium"]
fn messages_arrive_once_through_a_few_faults() {
    run(browser(), "faults.mjs", &["1", "32", "8"]);
}

#[test]
#[ignore = "needs Chromium; slow"]
fn messages_arrive_once_through_fifty_faults() {
    for seed in ["2", "3"] {
        run(browser(), "faults.mjs", &[seed, "200", "50"]);
    }
}

#[test]
#[ignore = "needs Chromium; slow"]
fn each_repair_works() {
    run(browser(), "repairs.mjs", &["with"]);
}

#[test]
#[ignore = "needs Chromium; slow"]
fn each_repair_is_needed() {
    run(browser(), "repairs.mjs", &["without"]);
}

#[test]
#[ignore = "needs Firefox"]
fn chat_works_in_firefox() {
    run(firefox(), "firefox.mjs", &[]);
}

/// Runs a script against a new server. Its public address is that of the script's proxy, at `localhost` as in the demo.
fn run(folder: Result<PathBuf, String>, script: &str, arguments: &[&str]) {
    let folder = folder.unwrap_or_else(|why| panic!("{why}"));
    let [web, proxy] = [(); 2].map(|()| free_address().expect("a free port"));
    let url = format!("https://localhost:{}", proxy.port());
    let chat = folder.join("node_modules/converse.js/dist");
    let settings = format!(
        "[web]\nlisten = ['{web}']\npublic_url = '{url}'\naccount = true\nchat = '{}'\n",
        chat.display()
    );
    let mut server = StandaloneServer::with(&settings).expect("it runs");
    let mut node = child_command("node");
    node.arg(folder.join(script)).args([&format!("{url}/chat/"), &web.to_string(), DOMAIN, PASSWORD]);
    match run_script_with_restarts(node.args(arguments), &mut server) {
        Ok(output) => println!("{output}"),
        Err(why) => {
            let log = std::fs::read_to_string(server.log()).unwrap_or_default();
            panic!("{why}\n--- log of the server:\n{}", last_lines(&log, LOG_LINES));
        }
    }
}
