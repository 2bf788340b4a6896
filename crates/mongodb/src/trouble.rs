//! Why a call to the database failed, and the pauses before it is repeated.

use crate::connection::Connection;
use crate::limits::{CACHE_PAUSE, CACHE_RETRIES_MAX, OUTAGE_TIME_MIN, PAUSES};
use mongodb::bson::Document;
use mongodb::error::{Error, ErrorKind};
use std::time::{Duration, Instant};
use stentor_store::Fault;

const UNAUTHORIZED: i32 = 13;
const AUTHENTICATION_FAILED: i32 = 18;
const SNAPSHOT_TOO_OLD: i32 = 239;
const TRANSACTION_TOO_LARGE_FOR_CACHE: i32 = 388;
/// MongoDB's `BadValue`, `FailedToParse`, `TypeMismatch`, `IllegalOperation`, `AlreadyInitialized`, `CommandNotFound`,
/// `InvalidOptions`, `InvalidNamespace`, `IndexOptionsConflict`, `IndexKeySpecsConflict`,
/// `BSONObjectTooLarge` and `DuplicateKey`. Hundreds of other codes can occur while a
/// node fails or a range moves, so these are the listed ones.
const FINAL_CODES: [i32; 12] = [2, 9, 14, 20, 23, 59, 72, 73, 85, 86, 10_334, 11_000];

/// Why a call to the database failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum Trouble {
    /// The next attempt may succeed. It is unknown whether this one had an effect.
    #[error("{0}")]
    Passing(String),
    /// The database no longer has the state that was asked for.
    #[error("{0}")]
    Outdated(String),
    /// The user is not accepted, or lacks a privilege. In an open store this may pass, while users are being changed.
    #[error("{0}")]
    Denied(String),
    /// The database's cache was full, mostly with this transaction. It had no effect. The same transaction may fit once
    /// the database has written the cache to disk.
    #[error("{0}")]
    TooLarge(String),
    /// The call had no effect, and another attempt would fail as well.
    #[error("{0}")]
    Final(String),
}

impl Trouble {
    fn of_code(code: i32, message: &str) -> Self {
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
            _ if FINAL_CODES.contains(&code) => Self::Final(reason),
            _ => Self::Passing(reason),
        }
    }

    /// True if the call should not be retried. `is_open` says whether the store was opened. `cache_retries` counts the
    /// retries after a full cache so far.
    fn is_final(&self, is_open: bool, cache_retries: u32) -> bool {
        match self {
            Self::Passing(_) | Self::Outdated(_) => false,
            Self::Denied(_) => !is_open,
            Self::TooLarge(_) => cache_retries >= CACHE_RETRIES_MAX,
            Self::Final(_) => true,
        }
    }

    /// Finds the errors that the answer to a write has although it says `ok`.
    pub(crate) fn check(answer: Document) -> Result<Document, Self> {
        let failed = answer.get_array("writeErrors").ok().and_then(|errors| errors.first()?.as_document());
        let message = |error: &Document| error.get_str("errmsg").unwrap_or_default().to_owned();
        match (failed, answer.get_document("writeConcernError")) {
            (_, Ok(error)) => Err(Self::Passing(format!("a write was not replicated: {}", message(error)))),
            (Some(error), _) => {
                Err(Self::of_code(error.get_i32("code").unwrap_or_default(), &message(error)))
            }
            (None, Err(_)) => Ok(answer),
        }
    }
}

impl From<Error> for Trouble {
    fn from(error: Error) -> Self {
        match &*error.kind {
            ErrorKind::Command(said) => Self::of_code(said.code, &said.message),
            ErrorKind::Authentication { message, .. } => Self::Denied(message.clone()),
            kind @ (ErrorKind::InvalidArgument { .. }
            | ErrorKind::InvalidTlsConfig { .. }
            | ErrorKind::IncompatibleServer { .. }) => Self::Final(kind.to_string()),
            kind => Self::Passing(kind.to_string()),
        }
    }
}

impl From<mongodb::bson::error::Error> for Trouble {
    fn from(error: mongodb::bson::error::Error) -> Self {
        Self::Final(format!("a document cannot be read: {error}"))
    }
}

impl From<Trouble> for Fault {
    fn from(trouble: Trouble) -> Self {
        Self::Engine(trouble.to_string())
    }
}

/// The pauses between attempts. Each is twice as long as the last one.
pub(crate) struct Pause<'a> {
    connection: &'a Connection,
    count: u32,
    /// How often the cache of the database was full.
    cache_retries: u32,
    began: Instant,
    time: Duration,
}

impl<'a> Pause<'a> {
    pub(crate) fn new(connection: &'a Connection, time: Duration) -> Self {
        Self { connection, count: 0, cache_retries: 0, began: Instant::now(), time }
    }

    /// Waits for the next attempt. Returns the trouble at once if it is final, or if the time is over.
    #[expect(clippy::disallowed_methods, reason = "the thread is there to wait for the database")]
    pub(crate) fn wait(&mut self, trouble: Trouble) -> Result<(), Trouble> {
        let is_final = trouble.is_final(self.connection.is_open(), self.cache_retries);
        self.connection.routers.suspect();
        let mut pause = PAUSES.pause(self.count);
        if matches!(trouble, Trouble::TooLarge(_)) {
            self.cache_retries += 1;
            pause = CACHE_PAUSE;
        }
        if is_final || self.began.elapsed() + pause > self.time {
            return Err(trouble);
        }
        if self.began.elapsed() >= OUTAGE_TIME_MIN {
            self.connection.outage.failed(&trouble, self.began);
        }
        std::thread::sleep(pause);
        self.count += 1;
        Ok(())
    }

    /// Notes that an attempt has succeeded. If that took long, an outage has ended.
    pub(crate) fn succeeded(self) {
        if self.began.elapsed() >= OUTAGE_TIME_MIN {
            self.connection.outage.ended();
        }
    }

    /// Runs `call` until it succeeds, or [`Pause::wait`] gives up. `call` must be safe to repeat.
    pub(crate) fn repeat<T>(mut self, mut call: impl FnMut() -> Result<T, Trouble>) -> Result<T, Trouble> {
        loop {
            match call() {
                Ok(answer) => {
                    self.succeeded();
                    return Ok(answer);
                }
                Err(trouble) => self.wait(trouble)?,
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use mongodb::bson::doc;

    #[test]
    fn errors_inside_an_answer_are_found() {
        let check = |answer| Trouble::check(answer).err();
        assert_eq!(check(doc! { "ok": 1, "n": 1 }), None);
        let unreplicated = doc! { "ok": 1, "n": 1, "writeConcernError": { "code": 2, "errmsg": "late" } };
        assert!(matches!(check(unreplicated), Some(Trouble::Passing(_))));
        let failed = |code: i32| doc! { "ok": 1, "writeErrors": [{ "code": code, "errmsg": "no" }] };
        assert!(matches!(check(failed(11_000)), Some(Trouble::Final(_))));
        assert!(matches!(check(failed(112)), Some(Trouble::Passing(_))));
    }

    #[test]
    fn full_cache_is_retried_a_few_times() {
        let error =
            Trouble::of_code(388, "transaction is too large and will not fit in the storage engine cache");
        assert!(!error.is_final(true, 0));
        assert!(!error.is_final(true, CACHE_RETRIES_MAX - 1));
        assert!(error.is_final(true, CACHE_RETRIES_MAX));
    }

    #[test]
    fn refused_command_is_not_quoted() {
        let said = "not authorized on x to execute command { insert: \"rows\", documents: [ secret ] }";
        assert!(!Trouble::of_code(UNAUTHORIZED, said).to_string().contains("secret"));
    }
}
