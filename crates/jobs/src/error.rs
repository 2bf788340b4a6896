//! The error type of control requests.

use std::fmt::{self, Display};
use std::io;

use serde::{Deserialize, Serialize};
use stentor_entity_core::stanza::limit::LimitKind;
use stentor_xmpp::{StanzaCondition, StanzaError, StanzaErrorType};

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
///
/// Its [`Display`] joins the field, the cause and the hint. Commands, the API and other processes get that text, while a
/// page shows the parts that suit it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
#[serde(from = "SerializedControlError", into = "SerializedControlError")]
pub struct ControlError {
    /// The kind, for programs.
    pub kind: ControlErrorKind,
    /// The path of the input's field that is invalid, such as `members[0]`.
    pub field: Option<Box<str>>,
    /// The cause, for people. It includes a remedy that every caller needs.
    pub message: String,
    /// A command that helps further. Pages leave it out, because they have their own lists and buttons.
    pub hint: Option<Box<str>>,
    /// The errors in the configuration, if they are the reason, as in `stentor check --json`.
    pub diagnostics: Vec<serde_json::Value>,
    /// True if it is unavailable until the operator changes the server, so that trying again is of no use.
    pub is_permanent: bool,
    /// The seconds after which a retry can succeed, if they are known.
    pub retry_seconds: Option<u64>,
}

impl Display for ControlError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(field) = &self.field {
            write!(f, "{field}: ")?;
        }
        f.write_str(&self.message)?;
        if let Some(hint) = &self.hint {
            write!(f, "; {hint}")?;
        }
        Ok(())
    }
}

/// A [`ControlError`] as another process gets it.
#[derive(Serialize, Deserialize)]
struct SerializedControlError {
    kind: ControlErrorKind,
    message: String,
    #[serde(default, skip_serializing_if = "Vec::is_empty", rename = "mistakes")]
    diagnostics: Vec<serde_json::Value>,
}

impl From<ControlError> for SerializedControlError {
    fn from(error: ControlError) -> Self {
        Self { kind: error.kind, message: error.to_string(), diagnostics: error.diagnostics }
    }
}

impl From<SerializedControlError> for ControlError {
    fn from(SerializedControlError { kind, message, diagnostics }: SerializedControlError) -> Self {
        Self { diagnostics, ..Self::new(kind, message) }
    }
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
    /// The caller has reached a rate limit.
    TooManyRequests,
    /// It took too long, or its response was lost. It may still be carried out.
    TimedOut,
    /// A fault of the server or its disk. The log has the details.
    Fault,
}

impl ControlError {
    /// An error of this kind.
    pub fn new(kind: ControlErrorKind, message: impl Into<String>) -> Self {
        Self {
            kind,
            field: None,
            message: message.into(),
            hint: None,
            diagnostics: Vec::new(),
            is_permanent: false,
            retry_seconds: None,
        }
    }

    /// The error for a request that an entity has refused. Its kind says whether a retry can succeed.
    pub fn from_stanza_error(error: &StanzaError, message: impl Into<String>) -> Self {
        use StanzaCondition::{
            Conflict, InternalServerError, ItemNotFound, PolicyViolation, UnexpectedRequest,
        };
        let kind = match (LimitKind::from_error(error), error.condition, error.kind) {
            (Some(LimitKind::Rate { seconds }), ..) => {
                return Self {
                    retry_seconds: Some(seconds),
                    ..Self::new(ControlErrorKind::TooManyRequests, message)
                };
            }
            // These can have the type `wait`, but waiting alone does not end them.
            (Some(LimitKind::Quota), ..) | (_, PolicyViolation | UnexpectedRequest, _) => {
                ControlErrorKind::Refused
            }
            (.., StanzaErrorType::Wait) => ControlErrorKind::Unavailable,
            (_, ItemNotFound, _) => ControlErrorKind::NotFound,
            (_, Conflict, _) => ControlErrorKind::Conflict,
            (_, InternalServerError, _) => ControlErrorKind::Fault,
            _ => ControlErrorKind::Refused,
        };
        Self::new(kind, message)
    }

    /// Adds the command that helps further.
    pub fn with_hint(self, hint: impl Into<Box<str>>) -> Self {
        Self { hint: Some(hint.into()), ..self }
    }

    /// Names the field of the input that is invalid.
    pub fn with_field(self, path: impl Into<Box<str>>) -> Self {
        Self { field: Some(path.into()), ..self }
    }

    /// Puts a text before the cause, such as the part of the request that is already done.
    pub fn with_context(self, context: impl Display) -> Self {
        let field = self.field.as_ref().map(|field| format!("{field}: ")).unwrap_or_default();
        Self { field: None, message: format!("{context}: {field}{}", self.message), ..self }
    }

    /// Replaces the whole text, and keeps the kind.
    pub fn with_message(self, message: String) -> Self {
        Self { field: None, message, hint: None, ..self }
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

    /// An entity was lost before it responded, or had too many requests.
    pub fn no_response() -> Self {
        Self::timed_out(
            "the operation was interrupted, as by the loss of a server or of the store, and may have been carried \
             out; try again",
        )
    }

    /// An entity or the store has given an unusable response.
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

#[cfg(test)]
mod tests {
    use serde_json::json;
    use stentor_entity_core::node_model::PubSubError;
    use stentor_entity_core::stanza::limit;

    use super::*;

    #[test]
    fn status_says_whether_a_retry_can_succeed() {
        let check = |error: StanzaError, status: u16, seconds: Option<u64>| {
            let converted = ControlError::from_stanza_error(&error, "");
            assert_eq!((converted.http_status(), converted.retry_seconds), (status, seconds), "{error:?}");
        };
        check(PubSubError::RateLimited(10, "items", 45).into(), 429, Some(45));
        for passing in [PubSubError::Busy(1), PubSubError::Backlogged(1, 1)] {
            check(passing.into(), 503, None);
        }
        for lasting in [
            PubSubError::QuotaExceeded("A node", 1, "affiliations"),
            PubSubError::TooManySubscriptions("This node", 1),
            PubSubError::TooManyNodes(1),
            PubSubError::NotSubscribed,
            PubSubError::Forbidden,
        ] {
            check(lasting.into(), 422, None);
        }
        check(limit::full("requests", 1), 503, None);
        check(limit::quota("members", 1), 422, None);
        check(PubSubError::NodeNotFound.into(), 404, None);
        check(PubSubError::Exists.into(), 409, None);
        let internal = StanzaError::new(StanzaCondition::InternalServerError);
        check(internal.clone().with_type(StanzaErrorType::Wait), 503, None);
        check(internal, 500, None);
    }

    #[test]
    fn other_process_gets_one_message() {
        let error = ControlError::not_found("there is no group")
            .with_hint("see the list")
            .with_context("nobody moved");
        assert_eq!(error.message, "nobody moved: there is no group");
        let serialized =
            json!({ "kind": "not-found", "message": "nobody moved: there is no group; see the list" });
        assert_eq!(json!(error), serialized);
        assert_eq!(
            serde_json::from_value::<ControlError>(serialized).unwrap().to_string(),
            error.to_string()
        );
    }
}
