//! The state of an account that lists show. It is read from the store, so that no account is loaded.

use stentor_auth::KnownClient;
use stentor_engine::{EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::{CreationRecord, DISABLED, DisabledRecord, collection};
use stentor_entity_core::transfer::import_state_query;
use stentor_xmpp::BareJid;

use crate::inputs::TimeInput;
use crate::{AdminContext, ControlError, OperationResult};

/// The record of the last logout (XEP-0012), in the collection `state`.
const LAST_LOGOUT_RECORD: &str = "last";
/// More devices than an account can have.
const DEVICES_MAX: u32 = 1_000;

/// Whether an account is disabled, and when it was last seen.
pub(crate) struct AccountState {
    pub(crate) disabled: Option<DisabledRecord>,
    /// The last login or logout, in milliseconds since 1970 UTC.
    pub(crate) seen: Option<u64>,
}

impl AccountState {
    /// Reads the state of an account that the store lists. `None` for a deleted account.
    pub(crate) async fn read(context: &AdminContext, account: &BareJid) -> OperationResult<Option<Self>> {
        let state = |key: &str| StoreQuery::Record { collection: collection::STATE, key: key.into() };
        let devices =
            StoreQuery::Records { collection: collection::CLIENTS, after: None, limit: DEVICES_MAX };
        let queries = vec![state(DISABLED), state(LAST_LOGOUT_RECORD), devices];
        let results = context.administration.read(EntityKey::User(account.clone()), queries).await;
        let [QueryResult::Record(disabled), QueryResult::Record(last), QueryResult::Records(devices)] =
            &results[..]
        else {
            return Err(unreadable_error(account));
        };
        let disabled = disabled.as_ref().map(|record| DisabledRecord::recover(&record.value));
        if disabled.as_ref().is_some_and(|record| record.deletion.is_some()) {
            return Ok(None);
        }
        let last =
            last.as_ref().and_then(|last| serde_json::from_slice::<serde_json::Value>(&last.value).ok());
        let logins = devices.iter().filter_map(|device| Some(KnownClient::from_json(&device.value)?.seen));
        let seen = logins.chain(last.and_then(|last| last.get("at")?.as_u64())).max();
        Ok(Some(Self { disabled, seen }))
    }
}

/// When an account was created, in milliseconds since 1970 UTC. `None` if that is not on record.
///
/// The record of an imported account has the time of the import. That would make old accounts look like new ones.
pub(crate) async fn creation_time(context: &AdminContext, account: &BareJid) -> OperationResult<Option<u64>> {
    let key = EntityKey::User(account.clone());
    let queries = vec![CreationRecord::query(), import_state_query(&key)];
    match &context.administration.read(key, queries).await[..] {
        [QueryResult::Record(Some(record)), QueryResult::Record(None)] => {
            Ok(CreationRecord::decode(record).map(|creation| creation.at))
        }
        [QueryResult::Record(_), QueryResult::Record(_)] => Ok(None),
        _ => Err(unreadable_error(account)),
    }
}

fn unreadable_error(account: &BareJid) -> ControlError {
    ControlError::internal(format!("the store could not read {account}; see the server's log for the reason"))
}

/// The period in which the accounts of a list or a selection were created.
#[derive(Clone, Copy, Default)]
pub(crate) struct CreationPeriod {
    pub(crate) since: Option<TimeInput>,
    pub(crate) before: Option<TimeInput>,
}

impl CreationPeriod {
    /// Refuses a period that no account can match, as when two ages are swapped.
    pub(crate) fn validate(self) -> OperationResult<()> {
        match (self.since, self.before) {
            (Some(since), Some(before)) if since.0 >= before.0 => Err(ControlError::bad_request(format!(
                "the period begins at {since}, which is not before its end at {before}; swap the two times"
            ))),
            _ => Ok(()),
        }
    }

    /// True if it has a beginning or an end.
    pub(crate) fn is_bounded(self) -> bool {
        self.since.is_some() || self.before.is_some()
    }

    /// True if it has this [`creation_time`]. An unknown time is in no bounded period, because a selection may lead to
    /// a ban.
    pub(crate) fn contains(self, created: Option<u64>) -> bool {
        let Some(created) = created else { return !self.is_bounded() };
        self.since.is_none_or(|since| since.0 <= created) && self.before.is_none_or(|end| created < end.0)
    }
}
