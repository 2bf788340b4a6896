//! The state of an account for a list. It is read from the store, so that a list loads no account.

use std::time::{SystemTime, UNIX_EPOCH};

use stentor_auth::KnownClient;
use stentor_engine::{Key, Query, Rows};
use stentor_entities::user::{DISABLED, collection};
use stentor_runtime::Administration;
use stentor_xmpp::BareJid;

use crate::control::{ControlError, ControlErrorKind, UserEntry};

/// The record of the last logout (XEP-0012), in the collection `state`.
const LAST: &str = "last";
/// More devices than an account can have.
const DEVICES_MAX: u32 = 1_000;

/// The entry of an account that has so many sessions, if that is known.
pub(super) async fn entry(
    administration: &Administration,
    jid: BareJid,
    sessions: Option<u64>,
) -> Result<UserEntry, ControlError> {
    let state = |key: &str| Query::Record { collection: collection::STATE, key: key.into() };
    let devices = Query::Records { collection: collection::CLIENTS, after: None, limit: DEVICES_MAX };
    let rows = administration.read(Key::User(jid.clone()), vec![state(DISABLED), state(LAST), devices]).await;
    let [Rows::Record(disabled), Rows::Record(last), Rows::Records(devices)] = rows.as_slice() else {
        return Err(ControlError::new(ControlErrorKind::Fault, format!("the store could not read {jid}")));
    };
    let last = last.as_ref().and_then(|last| serde_json::from_slice::<serde_json::Value>(&last.value).ok());
    let logins = devices.iter().filter_map(|device| Some(KnownClient::from_json(&device.value)?.seen));
    let seen = logins.chain(last.and_then(|last| last.get("at")?.as_u64())).max();
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    let (is_sessions_unknown, sessions) = (sessions.is_none(), sessions.unwrap_or_default());
    let seen_seconds = if sessions > 0 { Some(0) } else { seen.map(|seen| now.saturating_sub(seen) / 1_000) };
    Ok(UserEntry { jid, sessions, is_sessions_unknown, is_disabled: disabled.is_some(), seen_seconds })
}
