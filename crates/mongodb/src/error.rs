//! Why a call to the database failed, and the backoff before it is retried.

use crate::connection::MongoConnection;
use crate::limits::{CACHE_PAUSE, CACHE_RETRIES_MAX, OUTAGE_TIME_MIN, RETRY_BACKOFF};
use mongodb::bson::Document;
use mongodb::error::{Error, ErrorKind};
use std::time::{Duration, Instant};
use stentor_store::StoreError;

const UNAUTHORIZED: i32 = 13;
const AUTHENTICATION_FAILED: i32 = 18;
const SNAPSHOT_TOO_OLD: i32 = 239;
const TRANSACTION_TOO_LARGE_FOR_CACHE: i32 = 388;
/// MongoDB's `BadValue`, `FailedToParse`, `TypeMismatch`, `IllegalOperation`, `AlreadyInitialized`, `CommandNotFound`,
/// `InvalidOptions`, `InvalidNamespace`, `IndexOptionsConflict`, `IndexKeySpecsConflict`,
/// `BSONObjectTooLarge` and `DuplicateKey`. Hundreds of other codes can occur while a
/// node fails or a range moves, so these are the listed ones.
const PERMANENT_ERROR_CODES: [i32; 12] = [2, 9, 14, 20, 23, 59, 72, 73, 85, 86, 10_334, 11_000];

/// Why a call to the database failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum MongoCallError {
    /// The next attempt may succeed. It is unknown whether this one had an effect.
    #[error("{0}")]
    Transient(String),
    /// The database no longer has the requested snapshot.
    #[error("{0}")]
    Outdated(String),
    /// The user is not accepted, or lacks a privilege. In an open store this may be temporary, while users are changed.
    #[error("{0}")]
    Denied(String),
    /// The database's cache was full, mostly with this transaction. It had no effect. The same transaction may fit once
    /// the database has written the cache to disk.
    #[error("{0}")]
    TooLarge(String),
    /// The call had no effect, and another attempt would fail as well.
    #[error("{0}")]
    Permanent(String),
}

impl MongoCallError {
    fn from_code(code: i32, message: &str) -> Self {
        let reason = format!("{message} (code {code})");
        match code {
            SNAPSHOT_TOO_OLD => Self::Outdated(reason),
            TRANSACTION_TOO_LARGE_FOR_CACHE => Self::TooLarge(reason),
            // The message would quote the whole command, with the users' data.
            UNAUTHORIZED => Self::Denied(format!(
                "{}: the user needs the privileges that docs/stores.md lists",
                message.split([':', '{']).next().unwrap_or_default().trim_end()
            )),
            AUTHENTICATION_FAILED => Self::Denied(reason),
            _ if PERMANENT_ERROR_CODES.contains(&code) => Self::Permanent(reason),
            _ => Self::Transient(reason),
        }
    }

    /// True if the call should not be retried. `is_open` says whether the store was opened. `cache_retries` counts the
    /// retries after a full cache so far.
    fn is_final(&self, is_open: bool, cache_retries: u32) -> bool {
        match self {
            Self::Transient(_) | Self::Outdated(_) => false,
            Self::Denied(_) => !is_open,
            Self::TooLarge(_) => cache_retries >= CACHE_RETRIES_MAX,
            Self::Permanent(_) => true,
        }
    }

    /// Finds the errors that the response to a write has although it says `ok`.
    pub(crate) fn check(response: Document) -> Result<Document, Self> {
        let failed = response.get_array("writeErrors").ok().and_then(|errors| errors.first()?.as_document());
        let message = |error: &Document| error.get_str("errmsg").unwrap_or_default().to_owned();
        match (failed, response.get_document("writeConcernError")) {
            (_, Ok(error)) => Err(Self::Transient(format!("a write was not replicated: {}", message(error)))),
            (Some(error), _) => {
                Err(Self::from_code(error.get_i32("code").unwrap_or_default(), &message(error)))
            }
            (None, Err(_)) => Ok(response),
        }
    }
}

impl From<Error> for MongoCallError {
    fn from(error: Error) -> Self {
        match &*error.kind {
            ErrorKind::Command(command_error) => Self::from_code(command_error.code, &command_error.message),
            ErrorKind::Authentication { message, .. } => Self::Denied(message.clone()),
            kind @ (ErrorKind::InvalidArgument { .. }
            | ErrorKind::InvalidTlsConfig { .. }
            | ErrorKind::IncompatibleServer { .. }) => Self::Permanent(kind.to_string()),
            kind => Self::Transient(kind.to_string()),
        }
    }
}

impl From<mongodb::bson::error::Error> for MongoCallError {
    fn from(error: mongodb::bson::error::Error) -> Self {
        Self::Permanent(format!("a document cannot be read: {error}"))
    }
}

impl From<MongoCallError> for StoreError {
    fn from(error: MongoCallError) -> Self {
        Self::Engine(error.to_string())
    }
}

/// The pauses between attempts. Each is twice as long as the last one.
pub(crate) struct MongoRetry<'a> {
    connection: &'a MongoConnection,
    count: u32,
    /// How often the cache of the database was full.
    cache_retries: u32,
    started_at: Instant,
    timeout: Duration,
}

impl<'a> MongoRetry<'a> {
    pub(crate) fn new(connection: &'a MongoConnection, timeout: Duration) -> Self {
        Self { connection, count: 0, cache_retries: 0, started_at: Instant::now(), timeout }
    }

    /// Waits for the next attempt. Returns the error at once if it is final, or if the timeout has passed.
    #[expect(clippy::disallowed_methods, reason = "the thread is there to wait for the database")]
    pub(crate) fn wait(&mut self, error: MongoCallError) -> Result<(), MongoCallError> {
        let is_final = error.is_final(self.connection.is_open(), self.cache_retries);
        self.connection.routers.suspect();
        let mut pause = RETRY_BACKOFF.delay(self.count);
        if matches!(error, MongoCallError::TooLarge(_)) {
            self.cache_retries += 1;
            pause = CACHE_PAUSE;
        }
        if is_final || self.started_at.elapsed() + pause > self.timeout {
            return Err(error);
        }
        if self.started_at.elapsed() >= OUTAGE_TIME_MIN {
            self.connection.outage.record_failure(&error, self.started_at);
        }
        std::thread::sleep(pause);
        self.count += 1;
        Ok(())
    }

    /// Records that an attempt has succeeded. If that took long, an outage has ended.
    pub(crate) fn succeeded(self) {
        self.connection.outage.record_response();
        if self.started_at.elapsed() >= OUTAGE_TIME_MIN {
            self.connection.outage.record_success();
        }
    }

    /// Runs `call` until it succeeds, or [`MongoRetry::wait`] gives up. `call` must be idempotent.
    pub(crate) fn run<T>(
        mut self,
        mut call: impl FnMut() -> Result<T, MongoCallError>,
    ) -> Result<T, MongoCallError> {
        loop {
            match call() {
                Ok(response) => {
                    self.succeeded();
                    return Ok(response);
                }
                Err(error) => self.wait(error)?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use mongodb::bson::doc;
    use std::assert_matches;

    #[test]
    fn errors_inside_an_ok_response_are_found() {
        let check = |response| MongoCallError::check(response).err();
        assert_eq!(check(doc! { "ok": 1, "n": 1 }), None);
        let unreplicated = doc! { "ok": 1, "n": 1, "writeConcernError": { "code": 2, "errmsg": "late" } };
        assert_matches!(check(unreplicated), Some(MongoCallError::Transient(_)));
        let failed = |code: i32| doc! { "ok": 1, "writeErrors": [{ "code": code, "errmsg": "no" }] };
        assert_matches!(check(failed(11_000)), Some(MongoCallError::Permanent(_)));
        assert_matches!(check(failed(112)), Some(MongoCallError::Transient(_)));
    }

    #[test]
    fn full_cache_is_retried_a_few_times() {
        let error = MongoCallError::from_code(
            388,
            "transaction is too large and will not fit in the storage engine cache",
        );
        assert!(!error.is_final(true, 0));
        assert!(!error.is_final(true, CACHE_RETRIES_MAX - 1));
        assert!(error.is_final(true, CACHE_RETRIES_MAX));
    }

    #[test]
    fn refused_command_is_not_quoted() {
        let message = "not authorized on x to execute command { insert: \"rows\", documents: [ secret ] }";
        assert!(!MongoCallError::from_code(UNAUTHORIZED, message).to_string().contains("secret"));
    }
}
