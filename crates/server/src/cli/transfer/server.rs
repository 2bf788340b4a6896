//! Requests to the running server, for `stentor import` and `stentor export`.

use parking_lot::Mutex;
use std::cell::Cell;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde_json::json;
use stentor_admin::cli::{CliError, CliErrorKind, CliOutput, CliSession};
use stentor_admin::limits::PROGRESS_INTERVAL;
use stentor_admin::operations::data::transfer;
use stentor_admin::socket::ControlClient;
use stentor_admin::{ControlErrorKind, Operation};
use stentor_transfer::{FileRequest, FileResponse};

/// Attempts for a request that has failed in the server. Together they outlast the loss of a member.
const ATTEMPTS_MAX: u32 = 20;
const RETRY_DELAY: Duration = Duration::from_secs(1);

thread_local! {
    /// The connection of this thread's last request. If the server has closed it since, the next request is retried.
    static CONNECTION: Cell<Option<ControlClient>> = const { Cell::new(None) };
}

/// The error that ends a transfer. `CliError` and `MigrationError` belong to other crates, so this type joins them.
pub(super) struct TransferAbortError(pub CliError);

impl From<CliError> for TransferAbortError {
    fn from(cli_error: CliError) -> Self {
        Self(cli_error)
    }
}

impl From<stentor_import::MigrationError> for TransferAbortError {
    fn from(error: stentor_import::MigrationError) -> Self {
        let kind = match &error {
            stentor_import::MigrationError::Unreadable { .. } => ControlErrorKind::Refused,
            stentor_import::MigrationError::File { path, error } => {
                return Self(CliError::for_file(path, error));
            }
            stentor_import::MigrationError::Spool(_) => ControlErrorKind::Fault,
        };
        Self(CliError::new(kind, error.to_string()))
    }
}

/// Calls an operation, and retries while its outcome is unknown. All steps of a transfer are safe to retry.
#[expect(clippy::disallowed_methods, reason = "a command has nothing else to do, and is no arbiter")]
pub(super) fn call<O: Operation>(cli_session: &CliSession, operation: &O) -> Result<O::Output, CliError> {
    // `CliSession::call` needs exclusive access to the session, but several threads share it.
    let attempt = || -> Result<O::Output, CliError> {
        let mut client = CONNECTION.take().map_or_else(|| cli_session.connect(), Ok)?;
        let output =
            client.call(&O::METADATA, json!(operation), &|text| cli_session.output.print_progress(text))?;
        CONNECTION.set(Some(client));
        serde_json::from_value(output).map_err(|_| unexpected())
    };
    for _ in 1..ATTEMPTS_MAX {
        match attempt() {
            Err(CliError {
                kind: CliErrorKind::Refused(ControlErrorKind::Fault | ControlErrorKind::TimedOut),
                ..
            }) => {
                std::thread::sleep(RETRY_DELAY);
            }
            result => return result,
        }
    }
    attempt()
}

/// Calls an operation with retries, and deserializes its JSON response into `T`.
pub(super) fn call_json<T: DeserializeOwned>(
    cli_session: &CliSession,
    operation: &impl Operation<Output = serde_json::Value>,
) -> Result<T, CliError> {
    serde_json::from_value(call(cli_session, operation)?).map_err(|_| unexpected())
}

/// Sends a request to the storage of uploaded files.
pub(super) fn request_file(
    cli_session: &CliSession,
    request: &FileRequest,
) -> Result<FileResponse, CliError> {
    call_json(cli_session, &transfer::TransferFile { json: json!(request).to_string(), is_continued: true })
}

/// The error for a response that does not match the request.
pub(super) fn unexpected() -> CliError {
    CliError::new(
        ControlErrorKind::Fault,
        "this command and the running server have incompatible versions; restart the server, or use the \
         same version of stentor",
    )
}

/// Prints the progress at most once per `PROGRESS_INTERVAL`.
pub(super) struct ProgressTicker(CliOutput, Mutex<Instant>);

impl ProgressTicker {
    pub(super) fn new(output: CliOutput) -> Self {
        Self(output, Mutex::new(Instant::now()))
    }

    pub(super) fn tick(&self, line: impl FnOnce() -> String) {
        let mut last = self.1.lock();
        if last.elapsed() >= PROGRESS_INTERVAL {
            *last = Instant::now();
            self.0.print_progress(&line());
        }
    }
}

/// Formats the progress of work that has taken `elapsed` so far, and the time remaining at this rate.
pub(super) fn progress(done: u64, total: u64, elapsed: Duration) -> String {
    let seconds = elapsed.as_secs_f64() * total.saturating_sub(done) as f64 / done.max(1) as f64;
    let left = match seconds.ceil() as u64 {
        seconds @ ..100 => format!("{seconds} s"),
        seconds @ ..6_000 => format!("{} min", seconds.div_ceil(60)),
        seconds => format!("{} h {} min", seconds / 3_600, seconds % 3_600 / 60),
    };
    format!("{done} of about {total} records, about {left} left")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn progress_names_the_time_left() {
        for (done, seconds, left) in
            [(50, 10, "10 s"), (10, 20, "3 min"), (1, 100, "2 h 45 min"), (120, 5, "0 s")]
        {
            let expected = format!("{done} of about 100 records, about {left} left");
            assert_eq!(progress(done, 100, Duration::from_secs(seconds)), expected);
        }
    }
}
