//! May an account act now? Its entity and every entrance that bypasses it ask here.
//!
//! A *permit* lets somebody act in the account's name without its password: a login to the console, an upload slot, an
//! invitation, a device's token. Disabling, a new password and another person at the provider end the account's
//! *generation*, and with it all earlier permits. So enabling revives nothing.

use crate::stored;
use crate::user::collection::{ACCOUNT, STATE};
use crate::user::{CREDENTIALS, DISABLED};
use serde::{Deserialize, Serialize};
use stentor_engine::{Query, Rows};

/// The record of [`Generation`] in the collection `state`.
pub(crate) const GENERATION: &str = "generation";

/// When the account's generation began, in milliseconds since 1970 UTC. It is a time, and no counter, because permits
/// have their time already.
#[derive(Serialize, Deserialize)]
pub(crate) struct Generation {
    pub v: u8,
    pub since: u64,
}

/// Whether an account can be used.
#[derive(Clone, Copy, Debug)]
pub struct Standing {
    /// False if it was removed, or never made.
    pub exists: bool,
    /// By an operator, a ban or a provider.
    pub is_disabled: bool,
    /// True if its domain is closed.
    pub is_closed: bool,
}

/// Why an account may not act.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Stopped {
    /// It does not exist.
    #[error("there is no such account")]
    Removed,
    /// It is disabled, or its domain is closed.
    #[error("the sender is disabled, or its domain is closed")]
    Disabled,
}

impl Standing {
    /// Checks that the account may log in, send and be woken.
    ///
    /// # Errors
    /// It may not.
    pub fn may_act(self) -> Result<(), Stopped> {
        match self {
            Self { exists: false, .. } => Err(Stopped::Removed),
            Self { is_disabled: false, is_closed: false, .. } => Ok(()),
            _ => Err(Stopped::Disabled),
        }
    }
}

/// An account's standing and generation, as the store has them.
#[derive(Clone, Copy, Debug)]
pub struct Permits {
    /// The standing.
    pub standing: Standing,
    since: u64,
}

impl Permits {
    /// The questions to the account's store.
    pub fn queries() -> Vec<Query> {
        let records = [(ACCOUNT, CREDENTIALS), (STATE, DISABLED), (STATE, GENERATION)];
        records.map(|(collection, key)| Query::Record { collection, key: key.into() }).to_vec()
    }

    /// Reads the answers. `None` if the store has failed.
    pub fn read(rows: &[Rows], is_closed: bool) -> Option<Self> {
        let [Rows::Record(account), Rows::Record(disabled), Rows::Record(generation)] = rows else {
            return None;
        };
        let generation = generation.as_ref().and_then(|record| stored::read::<Generation>(&record.value));
        let standing = Standing { exists: account.is_some(), is_disabled: disabled.is_some(), is_closed };
        Some(Self { standing, since: generation.map_or(0, |generation| generation.since) })
    }

    /// True if a permit holds that was given at this time.
    pub fn holds(self, given: u64) -> bool {
        self.standing.may_act().is_ok() && given >= self.since
    }
}
