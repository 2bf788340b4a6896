//! The backlog of a webhook outlives the member that sent it, and members must agree on their webhooks.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::mpsc::{Sender, channel};

use serde_json::Value;
use stentor_testkit::server::{self, DatabaseEngine, TestCluster};

type Result<T = ()> = std::result::Result<T, String>;

const MEMBERS: [&str; 2] = ["a", "b"];
/// The number of accounts. It is large enough that the queues of both members get events.
const ACCOUNTS: usize = 16;

/// Accepts one request, and passes its events on.
pub(crate) fn receive(socket: TcpStream, events: &Sender<Value>) -> Option<()> {
    let mut socket = BufReader::new(socket);
    let head = socket.by_ref().lines().map_while(|line| line.ok()).take_while(|line| !line.is_empty());
    let lengths: Vec<usize> =
        head.filter_map(|line| line.strip_prefix("content-length: ")?.parse().ok()).collect();
    let mut body = vec![0; *lengths.first()?];
    socket.read_exact(&mut body).ok()?;
    for event in serde_json::from_slice::<Value>(&body).ok()?.get("events")?.as_array()? {
        events.send(event.clone()).ok()?;
    }
    socket.get_mut().write_all(b"HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n").ok()
}

/// Binds a receiver's socket. Also returns a function that gives the settings of a webhook to a path there.
pub(crate) fn webhook_receiver(
    cluster: &TestCluster,
) -> Result<(TcpListener, impl Fn(&str) -> String + use<>)> {
    let listener = TcpListener::bind("127.0.0.1:0").map_err(|e| e.to_string())?;
    let address = listener.local_addr().map_err(|e| e.to_string())?;
    fs::write(cluster.folder().join("secret"), "A".repeat(32)).map_err(|e| e.to_string())?;
    let settings = move |path: &str| {
        format!("[[webhook]]\nname = 'w'\nurl = 'http://{address}/{path}'\nsecret_file = '../secret'\n")
    };
    Ok((listener, settings))
}

fn backlog(cluster: &TestCluster) -> Result<Option<u64>> {
    Ok(cluster
        .run_json("a", &["webhook", "list"])?
        .pointer("/webhooks/0/backlog_events")
        .and_then(Value::as_u64))
}

#[test]
#[ignore = "needs PostgreSQL"]
fn backlog_is_sent_after_a_takeover() -> Result {
    let mut cluster = server::cluster_on(DatabaseEngine::Postgres, &MEMBERS)?;
    // Nobody accepts its connections yet.
    let (listener, webhook) = webhook_receiver(&cluster)?;
    MEMBERS.iter().try_for_each(|name| cluster.launch(name, &webhook(name)))?;
    cluster.wait_until_stable(&MEMBERS)?;
    let accounts: BTreeSet<_> = (0..ACCOUNTS).map(|number| format!("u{number}@{}", server::DOMAIN)).collect();
    for account in &accounts {
        cluster.run_json("a", &["user", "create", account, "--password", "pencil-8f3a1c"])?;
    }
    cluster.wait_until("all events wait", |cluster| Ok(backlog(cluster)? >= Some(ACCOUNTS as u64)))?;

    cluster.kill("b");
    let (sender, arrivals) = channel();
    std::thread::spawn(move || {
        for socket in listener.incoming().flatten() {
            receive(socket, &sender);
        }
    });
    cluster.wait_until("the backlog is sent", |cluster| Ok(backlog(cluster)? == Some(0)))?;
    let account = |event: Value| Some(event.pointer("/data/account")?.as_str()?.to_owned());
    assert_eq!(arrivals.try_iter().filter_map(account).collect::<BTreeSet<_>>(), accounts);

    cluster.launch("b", &format!("{}text = true\n", webhook("b")))?;
    assert!(!cluster.wait_for_exit("b")?.success());
    assert!(cluster.full_log("b").contains("webhooks"), "{}", cluster.full_log("b"));
    Ok(())
}

#[test]
#[ignore = "needs PostgreSQL"]
fn moving_a_queue_to_a_new_member_is_no_failure() -> Result {
    let mut cluster = server::cluster_on(DatabaseEngine::Postgres, &MEMBERS)?;
    let (_listener, webhook) = webhook_receiver(&cluster)?;
    cluster.launch("a", &webhook("a"))?;
    cluster.wait_until_stable(&["a"])?;
    cluster.launch("b", &webhook("b"))?;
    cluster.wait_until("the first member has given up a queue", |cluster| {
        let overview = cluster.run_json("a", &["overview"])?;
        let jobs = overview.pointer("/members/0/jobs").and_then(Value::as_array).into_iter().flatten();
        let queues: Vec<_> = jobs
            .filter(|job| job["name"].as_str().is_some_and(|name| name.starts_with("webhook w")))
            .collect();
        assert!(queues.iter().all(|job| job["error"].is_null()), "{queues:?}");
        Ok(queues.iter().any(|job| job["is_in_charge"] == false))
    })
}
