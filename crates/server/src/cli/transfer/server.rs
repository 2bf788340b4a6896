//! The running server, as both commands use it.

use std::cell::Cell;
use std::time::{Duration, Instant};

use serde::de::DeserializeOwned;
use serde_json::json;
use stentor_admin::cli::{Failure, FailureKind, Output, Terminal};
use stentor_admin::limits::PROGRESS_PAUSE;
use stentor_admin::operations::transfer;
use stentor_admin::{ControlErrorKind, Operation};
use stentor_transfer::{FileAnswer, FileRequest};

/// Attempts for a request that has failed in the server. Together they outlast the loss of a member.
const ATTEMPTS_MAX: u32 = 20;
const ATTEMPT_PAUSE: Duration = Duration::from_secs(1);

/// Why a command ends. `Failure` and the readers' error are of other crates, so this joins them.
pub(super) struct Stop(pub Failure);

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Self {
        Self(failure)
    }
}

impl From<stentor_import::Error> for Stop {
    fn from(error: stentor_import::Error) -> Self {
        let kind = match &error {
            stentor_import::Error::Unreadable { .. } => ControlErrorKind::Refused,
            stentor_import::Error::File { error, .. } => ControlErrorKind::of(error),
            stentor_import::Error::Spool(_) => ControlErrorKind::Fault,
        };
        Self(Failure::new(kind, error.to_string()))
    }
}

/// Calls an operation, and repeats it while its outcome is unknown. All steps of a transfer are safe to repeat.
#[expect(clippy::disallowed_methods, reason = "a command has nothing else to do, and is no arbiter")]
pub(super) fn call<O: Operation>(terminal: &mut Terminal, operation: &O) -> Result<O::Output, Failure> {
    for _ in 1..ATTEMPTS_MAX {
        match terminal.call(operation) {
            Err(Failure {
                kind: FailureKind::Refused(ControlErrorKind::Fault | ControlErrorKind::TimedOut),
                ..
            }) => {
                std::thread::sleep(ATTEMPT_PAUSE);
            }
            answer => return answer,
        }
    }
    terminal.call(operation)
}

/// The same for an operation whose answer is the JSON of a type.
pub(super) fn ask<T: DeserializeOwned>(
    terminal: &mut Terminal,
    operation: &impl Operation<Output = serde_json::Value>,
) -> Result<T, Failure> {
    serde_json::from_value(call(terminal, operation)?).map_err(|_| unexpected())
}

/// Asks the place of uploaded files.
pub(super) fn ask_files(terminal: &mut Terminal, request: &FileRequest) -> Result<FileAnswer, Failure> {
    ask(terminal, &transfer::File { json: json!(request).to_string(), is_continued: true })
}

/// The failure for an answer that does not fit the request.
pub(super) fn unexpected() -> Failure {
    Failure::new(ControlErrorKind::Fault, "the server's version does not fit this command")
}

/// Prints the progress now and then.
pub(super) struct Ticker(Output, Cell<Instant>);

impl Ticker {
    pub(super) fn new(output: Output) -> Self {
        Self(output, Cell::new(Instant::now()))
    }

    pub(super) fn tick(&self, line: impl FnOnce() -> String) {
        if self.1.get().elapsed() >= PROGRESS_PAUSE {
            self.1.set(Instant::now());
            self.0.progress(&line());
        }
    }
}
