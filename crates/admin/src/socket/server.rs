//! The server side of the control socket.

use std::fs::Permissions;
use std::future::Future;
use std::io;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::time::{Duration, Instant};

use serde_json::Value;
use stentor_config::limits::SOCKET_TEMP_SUFFIX;
use stentor_runtime::LogThrottle;
use stentor_store::Store;
use tokio::io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{UnixListener, UnixStream};
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::backup::send_backup;
use super::codec::{ControlRequest, decode_request, encode_progress, encode_reply};
use crate::limits::{
    CONTROL_CONNECTIONS_MAX, CONTROL_IDLE_TIMEOUT, CONTROL_LINGER_TIMEOUT, CONTROL_REQUEST_BYTES_MAX,
    PROGRESS_INTERVAL,
};
use crate::operations::data::backup::StreamBackup;
use crate::{Caller, ControlError, ControlErrorKind, Operation, OperationResult};

/// The future result of a control request.
pub type ControlFuture<'a> = Pin<Box<dyn Future<Output = OperationResult<Value>> + Send + 'a>>;

/// Executes control requests.
pub trait ControlHandler: Send + Sync + 'static {
    /// Executes one request.
    fn handle<'a>(&'a self, caller: &'a Caller, operation: &'a str, input: Value) -> ControlFuture<'a>;

    /// The store to send, after [`StreamBackup`] was granted.
    fn store(&self) -> Option<Store> {
        None
    }
}

/// An error from binding the control socket.
#[derive(Debug, thiserror::Error)]
pub enum ControlBindError {
    /// A running server uses it already.
    #[error("a server is already running: it is listening on {}. Stop it first with `stentor stop`", path.display())]
    Running {
        /// The socket.
        path: PathBuf,
    },
    /// The system refused.
    #[error(
        "cannot listen on {}: {source}. Check control.socket, and the permissions of its directory",
        path.display()
    )]
    Io {
        /// The socket.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

/// A listening control socket. Dropping it removes its file.
#[derive(Debug)]
pub struct ControlServer {
    listener: UnixListener,
    path: PathBuf,
}

impl ControlServer {
    /// Listens on `path`, with mode 0600. This replaces the socket of a server that has ended.
    ///
    /// # Errors
    /// The socket of a running server is not replaced.
    pub fn bind(path: &Path) -> Result<Self, ControlBindError> {
        if std::os::unix::net::UnixStream::connect(path).is_ok() {
            return Err(ControlBindError::Running { path: path.to_owned() });
        }
        let listener =
            listen(path).map_err(|source| ControlBindError::Io { path: path.to_owned(), source })?;
        Ok(Self { listener, path: path.to_owned() })
    }

    /// Serves requests until `stop` is ready. Requests in flight then get [`CONTROL_LINGER_TIMEOUT`] to finish.
    pub async fn run(self, handler: Arc<impl ControlHandler>, stop: impl Future<Output = ()>) {
        let mut connections = JoinSet::new();
        let mut failed = LogThrottle::default();
        let mut stop = std::pin::pin!(stop);
        loop {
            tokio::select! {
                () = &mut stop => break,
                Some(ended) = connections.join_next(), if !connections.is_empty() => log_task_failure(ended),
                accepted = self.listener.accept(), if connections.len() < CONTROL_CONNECTIONS_MAX => match accepted {
                    Ok((stream, _)) => {
                        connections.spawn(serve_connection(stream, Arc::clone(&handler)));
                    }
                    Err(error) => {
                        // Most likely, there are no descriptors left. Trying again at once would only waste processor
                        // time.
                        if let Some(suppressed) = failed.check(Instant::now()) {
                            tracing::warn!(
                                %error, unsaid = suppressed,
                                "could not accept a control connection; retrying. If this continues, \
                                 check the limit on open files"
                            );
                        }
                        sleep(Duration::from_millis(100)).await;
                    }
                },
            }
        }
        let ended = async { while connections.join_next().await.is_some() {} };
        if timeout(CONTROL_LINGER_TIMEOUT, ended).await.is_err() {
            tracing::warn!(
                "some control requests had not finished and were aborted; run those commands again once \
                 the server is back"
            );
        }
    }
}

impl Drop for ControlServer {
    fn drop(&mut self) {
        // The file may not exist any more. If it stays, the next server replaces it.
        let _ = std::fs::remove_file(&self.path);
    }
}

/// Binds under a temporary name, sets the mode, and then renames the socket, so that nobody else can ever connect.
fn listen(path: &Path) -> io::Result<UnixListener> {
    let mut new = path.as_os_str().to_owned();
    new.push(SOCKET_TEMP_SUFFIX);
    let new = PathBuf::from(new);
    if new.exists() {
        std::fs::remove_file(&new)?;
    }
    let listener = UnixListener::bind(&new)?;
    std::fs::set_permissions(&new, Permissions::from_mode(0o600))?;
    std::fs::rename(&new, path)?;
    Ok(listener)
}

fn log_task_failure(ended: Result<(), tokio::task::JoinError>) {
    if let Err(error) = ended {
        tracing::error!(%error, "control connection failed; this is a bug, please report it");
    }
}

async fn serve_connection(stream: UnixStream, handler: Arc<impl ControlHandler>) {
    let mut stream = BufReader::with_capacity(64 << 10, stream);
    if let Err(error) = check_peer(stream.get_ref()) {
        send(&mut stream, &encode_reply(Err(error))).await;
        return;
    }
    while let Some(request) = read_request(&mut stream).await {
        let request = match request {
            Ok(request) => request,
            Err(error) => {
                // After a line that is too long, the start of the next request is unknown.
                send(&mut stream, &encode_reply(Err(error))).await;
                return;
            }
        };
        let is_backup = request.operation == StreamBackup::METADATA.name;
        let result = execute(request, &*handler, &mut stream).await;
        let store = if is_backup && result.is_ok() { handler.store() } else { None };
        if !send(&mut stream, &encode_reply(result)).await {
            return;
        }
        if let Some(store) = store {
            if let Err(error) = send_backup(store, stream.into_inner()).await {
                tracing::warn!(%error, "could not send the complete backup; run `stentor backup` again");
            }
            return;
        }
    }
}

/// Checks the peer's user id. The socket's mode already keeps others out, but some file systems ignore modes.
fn check_peer(stream: &UnixStream) -> Result<(), ControlError> {
    let peer = stream.peer_cred().map(|peer| peer.uid());
    let own = rustix::process::geteuid().as_raw();
    match peer {
        Ok(uid) if uid == own || uid == 0 => Ok(()),
        _ => Err(ControlError::new(
            ControlErrorKind::Forbidden,
            "only root and the server's user may use the control socket; run the command as one of them",
        )),
    }
}

/// The next request. `None` if the peer has closed the connection, failed, or was silent for too long.
async fn read_request(stream: &mut BufReader<UnixStream>) -> Option<OperationResult<ControlRequest>> {
    let mut line = Vec::new();
    // One byte more than allowed distinguishes a line that is too long from one that just fits.
    let limit = CONTROL_REQUEST_BYTES_MAX as u64 + 1;
    let mut limited = stream.take(limit);
    let read = timeout(CONTROL_IDLE_TIMEOUT, limited.read_until(b'\n', &mut line)).await;
    let is_complete = line.ends_with(b"\n") || line.len() > CONTROL_REQUEST_BYTES_MAX;
    match read {
        Ok(Ok(_)) if is_complete => Some(decode_request(&line)),
        _ => None,
    }
}

/// Executes a request, and sends progress reports while it runs.
async fn execute(
    request: ControlRequest,
    handler: &impl ControlHandler,
    stream: &mut BufReader<UnixStream>,
) -> OperationResult<Value> {
    let (sender, mut progress) = watch::channel(String::new());
    let caller = Caller { progress: Some(sender), ..Caller::operator() };
    let mut result = handler.handle(&caller, &request.operation, request.input);
    let mut sends_progress = true;
    loop {
        tokio::select! {
            result = &mut result => return result,
            () = sleep(PROGRESS_INTERVAL), if sends_progress => if progress.has_changed().unwrap_or(false) {
                let line = encode_progress(&progress.borrow_and_update());
                sends_progress = send(stream, &line).await;
            },
        }
    }
}

/// Writes a line. Returns whether that was possible.
async fn send(stream: &mut BufReader<UnixStream>, line: &[u8]) -> bool {
    matches!(timeout(CONTROL_IDLE_TIMEOUT, stream.get_mut().write_all(line)).await, Ok(Ok(())))
}
