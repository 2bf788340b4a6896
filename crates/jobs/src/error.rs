//! The error type of control requests.

use std::fmt::Display;
use std::io;

use serde::{Deserialize, Serialize};

/// The result of a request.
pub type ControlResult<T> = Result<T, ControlError>;

/// A reason without its final period, for a message that goes on after it. Texts of stanza errors, scripts and other
/// services may end with one.
pub fn without_final_period(reason: impl Display) -> String {
    let mut text = reason.to_string();
    if text.ends_with('.') {
        text.pop();
    }
    text
}

/// The error of a control request.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[error("{message}")]
pub struct ControlError {
    /// The kind, for programs.
    pub kind: ControlErrorKind,
    /// The reason, for people.
    pub message: String,
    /// The errors in the configuration, if they are the reason, as in `stentor check --json`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[serde(rename = "mistakes")]
    pub diagnostics: Vec<serde_json::Value>,
    /// True if it is unavailable until the operator changes the server, so that trying again is of no use.
    #[serde(skip)]
    pub is_permanent: bool,
}

/// The kinds of errors. Only after `Fault` and `TimedOut` may the request have had an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ControlErrorKind {
    /// The request cannot be understood, or has another version.
    BadRequest,
    /// The peer has no permission.
    Forbidden,
    /// There is no such account, session or host.
    NotFound,
    /// It exists already.
    Conflict,
    /// The request is not allowed, for example because of a weak password or a broken configuration.
    Refused,
    /// Not possible at the moment: the server starts, drains, or lacks something.
    Unavailable,
    /// The caller has used up its quota. Only callers from the network get this.
    TooManyRequests,
    /// It took too long. It may still be carried out.
    TimedOut,
    /// A fault of the server or its disk. The log has the details.
    Fault,
}

impl ControlError {
    /// An error of this kind.
    pub fn new(kind: ControlErrorKind, message: impl Into<String>) -> Self {
        Self { kind, message: message.into(), diagnostics: Vec::new(), is_permanent: false }
    }

    /// The input cannot be understood.
    pub fn bad_request(message: impl Display) -> Self {
        Self::new(ControlErrorKind::BadRequest, message.to_string())
    }

    /// The caller lacks the rights.
    pub fn forbidden(message: impl Display) -> Self {
        Self::new(ControlErrorKind::Forbidden, message.to_string())
    }

    /// There is no such thing.
    pub fn not_found(message: impl Display) -> Self {
        Self::new(ControlErrorKind::NotFound, message.to_string())
    }

    /// It exists already.
    pub fn conflict(message: impl Display) -> Self {
        Self::new(ControlErrorKind::Conflict, message.to_string())
    }

    /// The input is understood, but not allowed.
    pub fn refused(message: impl Display) -> Self {
        Self::new(ControlErrorKind::Refused, message.to_string())
    }

    /// It may work later.
    pub fn unavailable(message: impl Display) -> Self {
        Self::new(ControlErrorKind::Unavailable, message.to_string())
    }

    /// The caller has used up its quota, and may try again soon.
    pub fn too_many_requests(message: impl Display) -> Self {
        Self::new(ControlErrorKind::TooManyRequests, message.to_string())
    }

    /// It took too long, and may still be carried out.
    pub fn timed_out(message: impl Display) -> Self {
        Self::new(ControlErrorKind::TimedOut, message.to_string())
    }

    /// The server or its disk has failed.
    pub fn internal(message: impl Display) -> Self {
        Self::new(ControlErrorKind::Fault, message.to_string())
    }

    /// Like [`Self::internal`], for an error of the store, the system or a library, whose text has no next step.
    pub fn unexpected(cause: impl Display) -> Self {
        let cause = without_final_period(cause);
        Self::internal(format!(
            "{cause}. Try again; if you were changing something, first check whether it took effect. If the \
             error persists, check the server's log, and the disk or the database"
        ))
    }

    /// It is unavailable until the operator changes the server.
    pub fn not_configured(message: impl Display) -> Self {
        Self { is_permanent: true, ..Self::unavailable(message) }
    }

    /// An entity did not respond, or could not read the store.
    pub fn failed() -> Self {
        Self::internal("the operation failed; see the server's log for the reason")
    }

    /// Its status code in HTTP.
    pub fn http_status(&self) -> u16 {
        match self.kind {
            ControlErrorKind::BadRequest => 400,
            ControlErrorKind::Forbidden => 403,
            ControlErrorKind::NotFound => 404,
            ControlErrorKind::Conflict => 409,
            ControlErrorKind::Refused => 422,
            ControlErrorKind::Unavailable if self.is_permanent => 409,
            ControlErrorKind::Unavailable => 503,
            ControlErrorKind::TooManyRequests => 429,
            ControlErrorKind::TimedOut => 504,
            ControlErrorKind::Fault => 500,
        }
    }
}

impl ControlErrorKind {
    /// The kind of an error from the system.
    pub fn from_io_error(error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::AlreadyExists | io::ErrorKind::AddrInUse => Self::Conflict,
            io::ErrorKind::NotFound => Self::NotFound,
            io::ErrorKind::PermissionDenied => Self::Forbidden,
            _ => Self::Fault,
        }
    }
}
