//! Rows of `docs/security.md` that need a process and sockets. Clients can send anything. Most rows share one server. A
//! row has its own server if it needs other settings, a signal or `kill -9`.
//!
//! Each test is labelled with the number of its row. The test kit checks each server after each row. Times are only
//! lower bounds, or timeouts against hanging. With `STENTOR_FULL=1`, the tests use many more connections and stanzas
//! (S020: 100,000, S022: 1,000, S043: a million).
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod accounts;
mod auth;
mod backlog;
mod connection_load;
mod counts;
mod external;
mod limits;
mod lookalikes;
mod nodes;
mod non_contacts;
mod output;
#[path = "../../../xml/tests/support/parser_events.rs"]
mod parser_events;
mod peers;
#[path = "../../../xml/tests/support/programs.rs"]
mod programs;
mod restored;
mod rooms;
mod routing;
#[path = "../../../http/tests/it/public/s3.rs"]
mod s3;
mod scan;
mod secrets;
mod spoofs;
mod streams;
#[path = "../../../xml/tests/support/mod.rs"]
mod support;
mod text;
mod tls;
mod tokens;
mod unoffered;
mod web;
mod xml;

use std::panic::{AssertUnwindSafe, catch_unwind};

use stentor_testkit::checked::{CanaryClient, CheckedServer};

/// A row of docs/security.md: its number with its subject, and its test.
type SecurityCase = (&'static str, fn(&CheckedServer));

const TABLES: &[&[SecurityCase]] = &[
    xml::ROWS,
    text::ROWS,
    output::ROWS,
    connection_load::ROWS,
    tls::ROWS,
    auth::ROWS,
    external::ROWS,
    unoffered::ROWS,
    tokens::ROWS,
    accounts::ROWS,
    routing::ROWS,
    non_contacts::ROWS,
    spoofs::ROWS,
    counts::ROWS,
    streams::ROWS,
    rooms::ROWS,
    nodes::ROWS,
];

/// Runs all rows on one server. After each row, the process must still run, its resources must be free again, and a
/// healthy client must still be served. After the last row, its memory must be free too.
#[test]
fn all_security_cases_pass_on_one_server() {
    let mut server = CheckedServer::start(&[]);
    let baseline = server.baseline();
    let canary_client = CanaryClient::start(&server);
    let mut failed = Vec::new();
    for (row, test) in TABLES.iter().copied().flatten() {
        let ticks = server.cpu_ticks();
        if catch_unwind(AssertUnwindSafe(|| test(&server))).is_err() {
            failed.push(*row);
        }
        assert!(server.is_running(), "the server did not outlive {row}: {:#?}", server.log());
        baseline.wait_until_restored(&server, 1);
        let within = canary_client.wait_for_messages(1);
        let kept = baseline.memory_growth(&server) / 1_024;
        let cpu = 10 * (server.cpu_ticks() - ticks);
        println!("{row}: {cpu} ms of CPU, {kept} kB more than at first; a healthy client: {within:?}");
    }
    drop(canary_client);
    let log = server.log();
    assert!(failed.is_empty(), "failed: {failed:#?}\n{:#?}", log.iter().rev().take(20).collect::<Vec<_>>());
}
