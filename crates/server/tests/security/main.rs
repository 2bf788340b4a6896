//! Rows of `docs/security.md` that need a process and sockets. Clients can send anything. Most rows share one server. A
//! row has its own server if it needs other settings, a signal or `kill -9`.
//!
//! The number of a row stands with its test. The test kit checks each server after each row. Times are only lower
//! bounds, or limits against hanging. With `STENTOR_FULL=1`, the tests use many more connections and stanzas (S020:
//! 100,000, S022: 1,000, S043: a million).
#![allow(clippy::unwrap_used, clippy::indexing_slicing, reason = "a test may panic")]

mod accounts;
mod auth;
mod backlog;
mod counts;
mod crowds;
mod external;
mod limits;
mod lookalikes;
mod nodes;
mod output;
mod peers;
#[path = "../../../xml/tests/support/programs.rs"]
mod programs;
mod restored;
mod rooms;
mod routing;
#[path = "../../../http/tests/it/public/s3.rs"]
mod s3;
#[path = "../../../xml/tests/support/said.rs"]
mod said;
mod scan;
mod secrets;
mod spoofs;
mod strangers;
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

use stentor_testkit::checked::{Healthy, Server};

/// A row of docs/security.md: its number with its subject, and its test.
type Row = (&'static str, fn(&Server));

const TABLES: &[&[Row]] = &[
    xml::ROWS,
    text::ROWS,
    output::ROWS,
    crowds::ROWS,
    tls::ROWS,
    auth::ROWS,
    external::ROWS,
    unoffered::ROWS,
    tokens::ROWS,
    accounts::ROWS,
    routing::ROWS,
    strangers::ROWS,
    spoofs::ROWS,
    counts::ROWS,
    streams::ROWS,
    rooms::ROWS,
    nodes::ROWS,
];

/// Runs all rows on one server. After each row, the process must still run, its resources must be free again, and a
/// healthy client must still be served. After the last row, its memory must be free too.
#[test]
fn rows() {
    let mut server = Server::start(&[]);
    let baseline = server.baseline();
    let healthy = Healthy::start(&server);
    let mut failed = Vec::new();
    for (row, test) in TABLES.iter().copied().flatten() {
        let ticks = server.ticks();
        if catch_unwind(AssertUnwindSafe(|| test(&server))).is_err() {
            failed.push(*row);
        }
        assert!(server.runs(), "the server did not outlive {row}: {:#?}", server.log());
        baseline.returns(&server, 1);
        let within = healthy.has_talked(1);
        let kept = baseline.kept(&server) / 1_024;
        let cpu = 10 * (server.ticks() - ticks);
        println!("{row}: {cpu} ms of CPU, {kept} kB more than at first; a healthy client: {within:?}");
    }
    drop(healthy);
    let log = server.log();
    assert!(failed.is_empty(), "failed: {failed:#?}\n{:#?}", log.iter().rev().take(20).collect::<Vec<_>>());
}
