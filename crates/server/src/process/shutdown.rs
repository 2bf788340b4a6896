//! Stops a server in an orderly way, and within a time limit, whatever the store does.

use std::time::{Duration, Instant};

use stentor_admin::{AdminContext, ServerPhase};
use stentor_net::federation::FederationManager;
use stentor_runtime::cluster::ClusterHandle;
use stentor_runtime::{Runtime, RuntimeHandle};
use tokio::sync::{oneshot, watch};
use tokio::task::JoinHandle;
use tokio::time::timeout;

use crate::limits::{
    DRAIN_POLL_INTERVAL, MOVE_TIMEOUT, PEER_DRAIN_TIMEOUT, SHUTDOWN_TIMEOUT, STOP_RECORD_TIMEOUT,
};
use crate::wiring::{self, OpsHttpServer};

/// The parts to be stopped.
pub(crate) struct ShutdownHandles<'a> {
    pub(crate) runtime: &'a Runtime,
    pub(crate) context: &'a AdminContext,
    pub(crate) cluster: Option<&'a ClusterHandle>,
    pub(crate) http: Option<&'a OpsHttpServer>,
    pub(crate) federation: Option<&'a FederationManager>,
    /// Becomes `Ending` if an operator no longer wants to wait.
    pub(crate) phase: watch::Receiver<ServerPhase>,
    /// The control socket accepts requests until this sender is dropped.
    pub(crate) close_control: oneshot::Sender<()>,
    pub(crate) control: JoinHandle<()>,
}

/// Stops a server. Its sessions have the time `drain` to end. If the store does not respond, some threads may still
/// be waiting for it afterwards.
pub(crate) async fn shut_down(handles: ShutdownHandles<'_>, drain: Duration) {
    if !matches!(timeout(STOP_RECORD_TIMEOUT, handles.context.save_clock_leap()).await, Ok(Ok(()))) {
        tracing::warn!("could not record the leap of the clock; set the clock before you start the server");
    }
    if let Some(cluster) = handles.cluster {
        wiring::record_orderly_stop(cluster, handles.context).await;
    }
    if let Some(cluster) = handles.cluster
        && !drain.is_zero()
    {
        tokio::select! {
            () = wiring::drain_member(cluster, MOVE_TIMEOUT) => {}
            () = wait_for_forced_stop(handles.phase.clone()) => {}
        }
    }
    if timeout(drain + SHUTDOWN_TIMEOUT, close(handles, drain)).await.is_err() {
        tracing::warn!(
            "the store did not respond in time; stopping without it (acknowledged messages are on disk)"
        );
    }
}

async fn close(handles: ShutdownHandles<'_>, drain: Duration) {
    let ShutdownHandles { runtime, cluster, http, federation, phase, close_control, control, .. } = handles;
    if let Some(federation) = federation {
        close_incoming_peers(federation).await;
    }
    drain_sessions(&runtime.handle(), drain, phase).await;
    drop(close_control);
    let (control, ()) = tokio::join!(control, close_outgoing_peers(federation));
    if let Err(error) = control {
        tracing::error!(%error, "control socket failed; this is a bug, please report it");
    }
    match cluster {
        Some(cluster) => wiring::leave_cluster(cluster).await,
        None => drain_events(&runtime.handle()).await,
    }
    if let Some(http) = http {
        http.stop().await;
    }
    runtime.stop().await;
}

/// Waits until the stanzas of other servers are handled, and closes their streams. Otherwise, later stanzas would be
/// lost without an error.
async fn close_incoming_peers(federation: &FederationManager) {
    federation.close_incoming();
    let all_gone = async {
        while federation.connections().iter().any(|connection| !connection.is_outgoing) {
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
        }
    };
    if timeout(PEER_DRAIN_TIMEOUT, all_gone).await.is_err() {
        tracing::warn!(
            "some connections of other servers did not close in time and were aborted; no action is needed"
        );
    }
}

/// Closes the connections that this server opened to others, which may send on them too. The final presence of the
/// sessions has already been sent on them.
async fn close_outgoing_peers(federation: Option<&FederationManager>) {
    let Some(federation) = federation else { return };
    let started = Instant::now();
    federation.close_outgoing();
    let all_gone = async {
        // Messages that are not acknowledged may already have caused newer connections.
        while federation
            .connections()
            .iter()
            .any(|connection| connection.is_outgoing && connection.since < started)
        {
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
        }
    };
    // A server that does not close its stream in time is cut off.
    let _ = timeout(PEER_DRAIN_TIMEOUT, all_gone).await;
}

/// Waits until the last stanzas have reached their recipients. A room sends presence only after its write, and the account
/// then stores it with the streams that the next process resumes.
async fn drain_events(runtime_handle: &RuntimeHandle) {
    let all_done = async {
        // The second check catches events that were in flight between two arbiters during the first.
        while !(runtime_handle.is_idle().await && runtime_handle.is_idle().await) {
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
        }
    };
    if timeout(PEER_DRAIN_TIMEOUT, all_done).await.is_err() {
        tracing::warn!(
            "some stanzas were still in flight at shutdown; acknowledged messages are stored, so no \
             action is needed"
        );
    }
}

/// Asks the sessions to end, and gives them some time. Then everything that is only in memory is written.
async fn drain_sessions(
    runtime_handle: &RuntimeHandle,
    drain: Duration,
    phase: watch::Receiver<ServerPhase>,
) {
    runtime_handle.end_sessions().await;
    let all_gone = async {
        while runtime_handle.count().await.1 > 0 {
            tokio::time::sleep(DRAIN_POLL_INTERVAL).await;
        }
    };
    let have_ended = tokio::select! {
        ended = timeout(drain, all_gone) => ended.is_ok(),
        () = wait_for_forced_stop(phase), if !drain.is_zero() => false,
    };
    if !have_ended {
        tracing::warn!(
            "some sessions did not close in time and were aborted; their clients can reconnect, so no \
             action is needed"
        );
    }
    runtime_handle.flush_entities().await;
}

/// Resolves when an operator no longer wants to wait: `stentor stop --now`, while the server already stops.
async fn wait_for_forced_stop(mut phase: watch::Receiver<ServerPhase>) {
    if phase.wait_for(|phase| *phase == ServerPhase::Ending).await.is_err() {
        std::future::pending::<()>().await;
    }
}
