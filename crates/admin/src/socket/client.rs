//! The client side of the control socket. It blocks, since a command does one thing at a time.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::Duration;

use serde_json::Value;

use super::ServerProcess;
use super::codec::{ControlReply, decode_reply, encode_request};
use crate::limits::{CONTROL_IDLE_TIMEOUT, CONTROL_REPLY_BYTES_MAX, CONTROL_REQUEST_BYTES_MAX};
use crate::{ControlError, OperationMetadata};

/// Why a request failed.
#[derive(Debug, thiserror::Error)]
pub enum ControlClientError {
    /// No server listens on the socket.
    #[error(
        "no server is running: nothing is listening on {}. To start it, run `stentor serve`, or \
             `systemctl start stentor` if you installed the package",
        path.display()
    )]
    NotRunning {
        /// The socket.
        path: PathBuf,
    },
    /// The socket belongs to another user.
    #[error("{} belongs to another user: run this as the server's user or as root", path.display())]
    Forbidden {
        /// The socket.
        path: PathBuf,
    },
    /// The server accepts requests, but does not respond.
    #[error(
        "the server has not responded for {0} seconds: it is hung or paused. Check its log. If the \
             process was paused, resume it with `kill -CONT`"
    )]
    TimedOut(u64),
    /// The connection broke. The request may have been carried out or not.
    #[error("the server did not respond: {0}. Check that it is running, and see its log")]
    ConnectionLost(#[from] io::Error),
    /// The server refused the request.
    #[error("{0}")]
    Rejected(#[from] ControlError),
}

/// A connection to the running server.
#[derive(Debug)]
pub struct ControlClient {
    stream: BufReader<UnixStream>,
}

impl ControlClient {
    /// Connects to the server that listens on `path`.
    ///
    /// # Errors
    /// `NotRunning` and `Forbidden`, whose messages say what to do; `ConnectionLost` for anything else.
    pub fn connect(path: &Path) -> Result<Self, ControlClientError> {
        let stream = UnixStream::connect(path).map_err(|error| match error.kind() {
            io::ErrorKind::NotFound | io::ErrorKind::ConnectionRefused => {
                ControlClientError::NotRunning { path: path.to_owned() }
            }
            io::ErrorKind::PermissionDenied => ControlClientError::Forbidden { path: path.to_owned() },
            _ => ControlClientError::ConnectionLost(error),
        })?;
        stream.set_write_timeout(Some(CONTROL_IDLE_TIMEOUT))?;
        Ok(Self { stream: BufReader::new(stream) })
    }

    /// The process that listens, if the system knows it.
    pub(crate) fn server_process(self) -> Option<ServerProcess> {
        ServerProcess::from_peer(self.stream.into_inner())
    }

    /// Sends a request, and waits for the response for as long as the operation's timeout allows.
    ///
    /// # Errors
    /// `Rejected` if the server responded with an error, otherwise `TimedOut` or `ConnectionLost`.
    pub fn call(
        &mut self,
        metadata: &OperationMetadata,
        input: Value,
        progress: &dyn Fn(&str),
    ) -> Result<Value, ControlClientError> {
        let request = encode_request(metadata.name, input);
        if request.len() > CONTROL_REQUEST_BYTES_MAX {
            let message =
                format!("the input is larger than {} MiB; split it", CONTROL_REQUEST_BYTES_MAX >> 20);
            return Err(ControlError::refused(message).into());
        }
        let timeout = metadata.timeout + CONTROL_IDLE_TIMEOUT;
        let stream = self.stream.get_mut();
        stream.set_read_timeout(Some(timeout))?;
        stream.write_all(&request)?;
        loop {
            match decode_reply(&self.read_line(timeout)?)? {
                ControlReply::Progress(text) => progress(&text),
                ControlReply::Output(output) => return Ok(output),
            }
        }
    }

    fn read_line(&mut self, timeout: Duration) -> Result<Vec<u8>, ControlClientError> {
        let mut line = Vec::new();
        // One byte more than allowed distinguishes a line that is too long from one that just fits.
        let mut reply = self.stream.by_ref().take(CONTROL_REPLY_BYTES_MAX as u64 + 1);
        reply.read_until(b'\n', &mut line).map_err(|error| match error.kind() {
            io::ErrorKind::WouldBlock | io::ErrorKind::TimedOut => {
                ControlClientError::TimedOut(timeout.as_secs())
            }
            _ => ControlClientError::ConnectionLost(error),
        })?;
        if line.is_empty() {
            return Err(io::Error::from(io::ErrorKind::UnexpectedEof).into());
        }
        Ok(line)
    }

    /// Returns a reader for the bytes that follow a reply, up to the end of the connection.
    ///
    /// # Errors
    /// The connection is broken.
    pub fn into_reader(self) -> Result<impl BufRead, ControlClientError> {
        // A backup waits for another one that is being written.
        self.stream.get_ref().set_read_timeout(Some(crate::limits::CONTROL_LONG_TIMEOUT))?;
        Ok(self.stream)
    }
}
