//! `stentor stop` and `stentor cluster drain`: they stop the server, and wait until it has ended.

use std::os::fd::OwnedFd;

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::accounts::unexpected;
use super::output::{Failure, Output};
use crate::control::{ControlClient, ControlRequest, ControlResponse};
use crate::limits::END_PATIENCE;

/// Asks the server to stop, and waits until its process has ended. Then another server can use its ports and its
/// store.
pub(super) fn end(
    mut client: ControlClient,
    request: &ControlRequest,
    output: &Output,
) -> Result<(), Failure> {
    // This comes first, since another process may get the same number later.
    let process = client.server_process();
    match client.ask(request)? {
        ControlResponse::Done => {}
        other => return Err(unexpected(&other)),
    }
    // Otherwise the server would wait for this connection.
    drop(client);
    let has_ended = process.is_some_and(|process| ends(&process));
    output.print(&serde_json::json!({ "done": true, "has_ended": has_ended }), |_| {
        vec![if has_ended { "the server has stopped" } else { "the server is stopping" }.to_owned()]
    })
}

/// Waits until the process has ended. Returns false if that takes too long.
fn ends(process: &OwnedFd) -> bool {
    let patience = Timespec::try_from(END_PATIENCE).ok();
    let mut waited = [PollFd::new(process, PollFlags::IN)];
    poll(&mut waited, patience.as_ref()).is_ok_and(|count| count > 0)
}
