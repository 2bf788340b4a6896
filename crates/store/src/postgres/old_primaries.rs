//! Finds hosts that still accept writes, although another host has replaced them as the primary.

use super::config::{PostgresConfig, PostgresContext, PostgresOpenError};
use super::dial::QueuedLogins;
use super::session::{ConnectionPurpose, connect_host, run_blocking};
use futures_util::future::join_all;
use std::collections::BTreeSet;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::runtime::{Builder, Runtime};

/// The time between two surveys. Each opens a connection to every host that is not in use.
const SURVEY_INTERVAL: Duration = Duration::from_secs(10);

/// The hosts of the URL that were the primary before a failover, and still accept writes. It changes nothing in the
/// database.
///
/// # Errors
/// The settings are invalid.
pub fn old_primaries(config: &PostgresConfig) -> Result<BTreeSet<String>, PostgresOpenError> {
    let context = PostgresContext::from_config(config)?;
    Ok(run_blocking(|| new_runtime().map(|runtime| runtime.block_on(survey(&context))))?)
}

/// Surveys the hosts now, so that the store begins on the newest primary even if that responds slowly. A thread repeats
/// this as long as the store exists: a promotion need not break any connection to the old primary.
pub(super) fn watch(context: &Arc<PostgresContext>) -> io::Result<()> {
    if context.endpoints.len() < 2 {
        return Ok(());
    }
    let runtime = new_runtime()?;
    let found = runtime.block_on(survey(context));
    log_new(&found, &BTreeSet::new());
    let context = Arc::downgrade(context);
    let thread = std::thread::Builder::new().name("stentor-primary".to_owned());
    thread.spawn(move || repeat_survey(&runtime, &context, found)).map(drop)
}

#[expect(clippy::disallowed_methods, reason = "the thread does nothing else, and is no arbiter")]
fn repeat_survey(runtime: &Runtime, context: &Weak<PostgresContext>, mut logged: BTreeSet<String>) {
    loop {
        std::thread::sleep(SURVEY_INTERVAL);
        let Some(context) = context.upgrade() else { return };
        let found = runtime.block_on(survey(&context));
        log_new(&found, &logged);
        logged = found;
    }
}

fn new_runtime() -> io::Result<Runtime> {
    Builder::new_current_thread().enable_all().build()
}

/// Asks each host that is not in use for its timeline, and moves the store to a newer primary. Returns the old ones.
async fn survey(context: &PostgresContext) -> BTreeSet<String> {
    let in_use = context.primary.host();
    let others = context.endpoints.iter().enumerate().filter(|(host, _)| Some(*host) != in_use);
    let timelines = join_all(others.map(async |(host, endpoint)| {
        let queued = QueuedLogins::default();
        let connection = connect_host(context, endpoint, ConnectionPurpose::Register, &queued).await.ok()?;
        let timeline = connection.timeline?;
        connection.close().await;
        Some((host, endpoint, timeline))
    }));
    let primaries: Vec<_> = timelines.await.into_iter().flatten().collect();
    let mut old = BTreeSet::new();
    for (host, _, timeline) in &primaries {
        context.primary.on_primary_seen(*host, *timeline);
    }
    for (_, endpoint, timeline) in primaries {
        if context.primary.has_replaced(Some(timeline)) {
            old.insert(endpoint.to_string());
        }
    }
    old
}

fn log_new(found: &BTreeSet<String>, logged: &BTreeSet<String>) {
    for host in found.difference(logged) {
        tracing::warn!(
            host,
            "an old primary of the database still accepts writes; this server does not use it. Stop it, or \
             make it a standby of the new primary"
        );
    }
}
