//! Moves a client's requests to its session, and the session's output into answers.

use super::Asked;
use super::body::{Body, Condition};
use super::window::Window;
use crate::limits::{OUTPUT_BYTES_HOLD, READ_BYTES};
use std::time::Instant;
use stentor_stream::rfc_6455::{self, FromServer};
use stentor_xmpp::ns;
use tokio::io::{AsyncReadExt, AsyncWriteExt, DuplexStream};
use tokio::sync::{mpsc, oneshot};
use tokio::time::sleep_until;

/// Runs until the session is over. If the session does not accept what the client sent, this function still reads its
/// output: a session with much output reads no input until the output is taken.
pub(super) async fn run(
    mut window: Window<oneshot::Sender<String>>,
    pipe: DuplexStream,
    mut asked: mpsc::Receiver<Asked>,
) {
    let start = Instant::now();
    let (mut from_session, mut to_session) = tokio::io::split(pipe);
    let (mut read, mut buffer, mut said) = (Vec::new(), vec![0; READ_BYTES], Vec::new());
    let mut first = None;
    while !window.is_over(start.elapsed()) {
        let deadline = (start + window.deadline()).into();
        // If the client does not fetch its output, the session's output is not read either. So the session notices a
        // slow client.
        let has_room = window.waiting() < OUTPUT_BYTES_HOLD && !window.has_ended();
        // If too much of the client's data waits for the session, further requests wait too. The exception is a full
        // output buffer: only a new request can empty it, and then the session reads again.
        let is_heard = said.len() < OUTPUT_BYTES_HOLD || !has_room;
        tokio::select! {
            request = asked.recv(), if is_heard => {
                let Some((body, answer)) = request else { return };
                let step = window.request(body, answer, start.elapsed());
                give(step.answers);
                for body in step.bodies {
                    carry_out(&body, first.as_ref(), &mut said);
                    first.get_or_insert(Body { payloads: Vec::new(), ..body });
                }
            }
            bytes = to_session.write(&said), if !said.is_empty() => match bytes {
                Ok(bytes) if bytes > 0 => {
                    said.drain(..bytes);
                }
                // The session is over. Its earlier output can still be read, up to the end.
                _ => said.clear(),
            },
            bytes = from_session.read(&mut buffer), if has_room => match bytes {
                Ok(bytes) if bytes > 0 => {
                    read.extend_from_slice(buffer.get(..bytes).unwrap_or_default());
                    hear(&mut read, &mut window, &mut said);
                }
                _ => window.end(Some(Condition::RemoteStreamError)),
            },
            () = sleep_until(deadline) => {}
        }
        give(window.due(start.elapsed()));
    }
}

fn give(answers: Vec<(oneshot::Sender<String>, String)>) {
    for (answer, text) in answers {
        // A client that has disconnected asks again.
        let _ = answer.send(text);
    }
}

/// Writes a request's payloads to the session. `first` is the session's first request, unless this is it.
fn carry_out(body: &Body, first: Option<&Body>, said: &mut Vec<u8>) {
    if first.is_none() || body.is_restart {
        // XEP-0206 5: "if the client includes an XML stanza in the body, the connection manager SHOULD ignore it".
        rfc_6455::write_masked(body.open(first.unwrap_or(body)).as_bytes(), said);
    } else {
        body.payloads.iter().for_each(|payload| rfc_6455::write_masked(payload.as_bytes(), said));
    }
    if body.is_terminate {
        rfc_6455::write_masked(format!("<close xmlns='{}'/>", ns::FRAMING).as_bytes(), said);
    }
}

/// Reads the session's output.
fn hear(read: &mut Vec<u8>, window: &mut Window<oneshot::Sender<String>>, said: &mut Vec<u8>) {
    while let Some((message, length)) = rfc_6455::read_from_server(read) {
        match message {
            FromServer::Text(text) => {
                let text = std::str::from_utf8(text).unwrap_or_default();
                if text.starts_with("<stream:error") {
                    window.say(text);
                    window.end(Some(Condition::RemoteStreamError));
                } else if text.starts_with("<close ") {
                    window.end(None);
                } else if !text.starts_with("<open ") {
                    window.say(text);
                }
            }
            FromServer::Ping => rfc_6455::write_pong(said),
            FromServer::Other => {}
        }
        read.drain(..length);
    }
}
