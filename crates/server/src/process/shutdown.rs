//! Stops a server in an orderly way, and within a time limit, whatever the store does.

use std::time::{Duration, Instant};

use stentor_admin::Phase;
use stentor_net::federation::Federation;
use stentor_runtime::cluster::ClusterHandle;
use stentor_runtime::{Administration, Runtime};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::limits::{DRAIN_CHECK, END_TIME, MOVE_TIME, PEERS_TIME};
use crate::wiring::{self, Http};

/// The parts to be stopped.
pub(crate) struct Parts<'a> {
    pub(crate) runtime: &'a Runtime,
    pub(crate) cluster: Option<&'a ClusterHandle>,
    pub(crate) http: Option<&'a Http>,
    pub(crate) federation: Option<&'a Federation>,
    /// Becomes `Ending` if an operator no longer wants to wait.
    pub(crate) phase: watch::Receiver<Phase>,
    /// The control socket accepts requests until this sender is dropped.
    pub(crate) close_desk: oneshot::Sender<()>,
    pub(crate) control: JoinHandle<()>,
}

/// Stops a server. Its sessions get the time `drain`. If the store does not answer, some threads may still wait for
/// it.
pub(crate) async fn shut_down(parts: Parts<'_>, drain: Duration) {
    if let Some(cluster) = parts.cluster.filter(|_| !drain.is_zero()) {
        tokio::select! {
            () = wiring::drain_member(cluster, MOVE_TIME) => {}
            () = hurried(parts.phase.clone()) => {}
        }
    }
    if timeout(drain + END_TIME, close(parts, drain)).await.is_err() {
        tracing::warn!(
            "the store did not answer in time; stopping without it (acknowledged messages are on disk)"
        );
    }
}

async fn close(parts: Parts<'_>, drain: Duration) {
    let Parts { runtime, cluster, http, federation, phase, close_desk, control } = parts;
    if let Some(federation) = federation {
        end_peers(federation).await;
    }
    end_sessions(&runtime.administration(), drain, phase).await;
    drop(close_desk);
    let (control, ()) = tokio::join!(control, finish_peers(federation));
    if let Err(error) = control {
        tracing::error!(%error, "control socket failed");
    }
    match cluster {
        Some(cluster) => wiring::leave_cluster(cluster).await,
        None => finish_events(&runtime.administration()).await,
    }
    if let Some(http) = http {
        http.stop().await;
    }
    runtime.stop().await;
}

/// Waits until the stanzas of other servers are handled, and closes their streams. Otherwise, later stanzas would be
/// lost without an error.
async fn end_peers(federation: &Federation) {
    federation.end();
    let all_gone = async {
        while federation.connections().iter().any(|connection| !connection.is_outgoing) {
            tokio::time::sleep(DRAIN_CHECK).await;
        }
    };
    if timeout(PEERS_TIME, all_gone).await.is_err() {
        tracing::warn!("some connections of other servers did not end in time and were cut off");
    }
}

/// Closes the connections that this server opened to others, which may send on them too. Before this, the last presence
/// of the sessions has left on them.
async fn finish_peers(federation: Option<&Federation>) {
    let Some(federation) = federation else { return };
    let begun = Instant::now();
    federation.finish();
    let all_gone = async {
        // Messages that are not acknowledged may already have caused newer connections.
        while federation.connections().iter().any(|it| it.is_outgoing && it.since < begun) {
            tokio::time::sleep(DRAIN_CHECK).await;
        }
    };
    // A server that does not close its stream in time is cut off.
    let _ = timeout(PEERS_TIME, all_gone).await;
}

/// Waits until the last stanzas have reached their recipients. A room sends presence only after its write, and the account
/// then stores it with the streams that the next process resumes.
async fn finish_events(administration: &Administration) {
    let all_done = async {
        // The second look sees the events that were between two arbiters at the first.
        while !(administration.is_done().await && administration.is_done().await) {
            tokio::time::sleep(DRAIN_CHECK).await;
        }
    };
    if timeout(PEERS_TIME, all_done).await.is_err() {
        tracing::warn!("some stanzas were still under way at the stop");
    }
}

/// Asks the sessions to end, and gives them some time. Then everything that is only in memory is written.
async fn end_sessions(administration: &Administration, drain: Duration, phase: watch::Receiver<Phase>) {
    administration.end_sessions().await;
    let all_gone = async {
        while administration.count().await.1 > 0 {
            tokio::time::sleep(DRAIN_CHECK).await;
        }
    };
    let have_ended = tokio::select! {
        ended = timeout(drain, all_gone) => ended.is_ok(),
        () = hurried(phase), if !drain.is_zero() => false,
    };
    if !have_ended {
        tracing::warn!("some sessions did not end in time and were cut off");
    }
    administration.settle().await;
}

/// Resolves when an operator no longer wants to wait: `stentor stop --now`, while the server already stops.
async fn hurried(mut phase: watch::Receiver<Phase>) {
    if phase.wait_for(|phase| *phase == Phase::Ending).await.is_err() {
        std::future::pending::<()>().await;
    }
}
