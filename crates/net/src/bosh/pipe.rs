//! Moves a client's requests to its session, and the session's output into responses.

use super::PendingBoshRequest;
use super::body::{BoshBody, BoshCondition};
use super::window::BoshRequestWindow;
use crate::limits::{OUTPUT_HIGH_WATER_BYTES, READ_BYTES};
use std::time::Instant;
use stentor_stream::rfc_6455::{self, WebSocketServerFrame};
use stentor_xmpp::ns;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep_until;

/// Runs until the session is over. If the session does not accept what the client sent, this function still reads its
/// output: a session with much output reads no input until the output is taken.
pub(super) async fn run(
    mut window: BoshRequestWindow<oneshot::Sender<String>>,
    pipe: DuplexStream,
    mut requests: mpsc::Receiver<PendingBoshRequest>,
) {
    let start = Instant::now();
    let (mut from_session, mut to_session) = tokio::io::split(pipe);
    let mut read = Vec::new();
    let mut buffer = vec![0; READ_BYTES];
    let mut pending_input = Vec::new();
    let mut first = None;
    while !window.is_over(start.elapsed()) {
        let deadline = (start + window.deadline()).into();
        // If the client does not fetch its output, the session's output is not read either. So the session notices a
        // slow client.
        let has_room = window.waiting() < OUTPUT_HIGH_WATER_BYTES && !window.has_ended();
        // If too much of the client's data waits for the session, further requests wait too. The exception is a full
        // output buffer: only a new request can empty it, and then the session reads again.
        let accepts_requests = pending_input.len() < OUTPUT_HIGH_WATER_BYTES || !has_room;
        tokio::select! {
            request = requests.recv(), if accepts_requests => {
                let Some((body, response)) = request else { return };
                let actions = window.on_request(body, response, start.elapsed());
                send_responses(actions.responses);
                for body in actions.bodies {
                    write_to_session(&body, first.as_ref(), &mut pending_input);
                    first.get_or_insert(BoshBody { payloads: Vec::new(), ..body });
                }
            }
            bytes = to_session.write(&pending_input), if !pending_input.is_empty() => match bytes {
                Ok(bytes) if bytes > 0 => {
                    pending_input.drain(..bytes);
                }
                // The session is over. Its earlier output can still be read, up to the end.
                _ => pending_input.clear(),
            },
            bytes = from_session.read(&mut buffer), if has_room => match bytes {
                Ok(bytes) if bytes > 0 => {
                    read.extend_from_slice(buffer.get(..bytes).unwrap_or_default());
                    read_from_session(&mut read, &mut window, &mut pending_input);
                }
                _ => window.end(Some(BoshCondition::RemoteStreamError)),
            },
            () = sleep_until(deadline) => {}
        }
        send_responses(window.take_due_responses(start.elapsed()));
    }
}

fn send_responses(responses: Vec<(oneshot::Sender<String>, String)>) {
    for (sender, text) in responses {
        // A client that has disconnected retransmits its request.
        let _ = sender.send(text);
    }
}

/// Writes a request's payloads to the session. `first` is the session's first request, unless this is it.
fn write_to_session(body: &BoshBody, first: Option<&BoshBody>, to_session: &mut Vec<u8>) {
    if first.is_none() || body.is_restart {
        // XEP-0206 5: "if the client includes an XML stanza in the body, the connection manager SHOULD ignore it".
        rfc_6455::write_masked(body.open_element(first.unwrap_or(body)).as_bytes(), to_session);
    } else {
        for payload in body.payloads.iter() {
            rfc_6455::write_masked(payload.as_bytes(), to_session);
        }
    }
    if body.is_terminate {
        rfc_6455::write_masked(format!("<close xmlns='{}'/>", ns::FRAMING).as_bytes(), to_session);
    }
}

/// Reads the session's output.
fn read_from_session(
    read: &mut Vec<u8>,
    window: &mut BoshRequestWindow<oneshot::Sender<String>>,
    to_session: &mut Vec<u8>,
) {
    while let Some((message, length)) = rfc_6455::read_from_server(read) {
        match message {
            WebSocketServerFrame::Text(text) => {
                let text = std::str::from_utf8(text).unwrap_or_default();
                if text.starts_with("<stream:error") {
                    window.push_element(text);
                    window.end(Some(BoshCondition::RemoteStreamError));
                } else if text.starts_with("<close ") {
                    window.end(None);
                } else if !text.starts_with("<open ") {
                    window.push_element(text);
                }
            }
            WebSocketServerFrame::Ping => rfc_6455::write_pong(to_session),
            WebSocketServerFrame::Other => {}
        }
        read.drain(..length);
    }
}
