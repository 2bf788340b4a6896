//! The sessions of named accounts with their presence, for `session.list`. No row is read, and no offline account loaded.

use std::collections::BTreeSet;

use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::SessionInfo;
use stentor_entity_core::protocol::contacts::{ClientPresence, ListPresence, PresenceList};
use stentor_xmpp::{BareJid, FullJid};

use super::sessions::SessionEntry;
use crate::inputs::AccountJid;
use crate::limits::{CONCURRENT_SESSION_REQUESTS_MAX, CONTROL_PAGE_ENTRIES_MAX, PRESENCE_PAGE_BYTES_MAX};
use crate::{AdminContext, ControlError, ControlErrorKind, OperationResult, ResultPage, members};

/// The presence that a client has last sent to its contacts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SessionPresence {
    /// `away`, `chat`, `dnd` or `xa`. `null` if the client is simply available.
    pub show: Option<String>,
    /// The user's text, truncated after 1,024 bytes.
    pub status: Option<String>,
    /// Each further element of the presence, as XML. `null` if together they exceed 16 KiB.
    pub payload: Option<Vec<String>>,
}

/// The sessions of these accounts that follow `after`. Only unusually large presence needs a second page.
pub(super) async fn read_page(
    context: &AdminContext,
    accounts: Vec<AccountJid>,
    after: Option<FullJid>,
) -> OperationResult<ResultPage<SessionEntry>> {
    let mut page = Vec::new();
    let mut bytes = 0;
    for batch in sessions_after(context, accounts, after).await?.chunks(CONCURRENT_SESSION_REQUESTS_MAX) {
        let requests = batch.iter().map(|(account, sessions)| entries(context, account, sessions));
        for entry in try_join_all(requests).await?.into_iter().flatten() {
            if bytes >= PRESENCE_PAGE_BYTES_MAX {
                return Ok(ResultPage::new(page, true));
            }
            bytes += serde_json::to_vec(&entry).map_err(ControlError::unexpected)?.len();
            page.push(entry);
        }
    }
    Ok(ResultPage::new(page, false))
}

/// Those of the accounts that have sessions after `after`, each with these sessions. Both are sorted.
async fn sessions_after(
    context: &AdminContext,
    accounts: Vec<AccountJid>,
    after: Option<FullJid>,
) -> OperationResult<Vec<(BareJid, Vec<SessionInfo>)>> {
    let first = after.as_ref().map(FullJid::to_bare);
    let mut remaining = BTreeSet::new();
    for AccountJid(account) in accounts {
        // An address of another server must not pass for an offline account.
        context.require_served(account.domain())?;
        if first.as_ref().is_none_or(|first| account >= *first) {
            remaining.insert(account);
        }
    }
    let remaining = Vec::from_iter(remaining);
    let mut found = Vec::new();
    for batch in remaining.chunks(CONTROL_PAGE_ENTRIES_MAX) {
        let sessions = members::sessions(&context.administration, batch).await;
        for (account, sessions) in batch.iter().zip(sessions) {
            let mut sessions = sessions.ok_or_else(|| unknown_error(account))?;
            if first.as_ref() == Some(account) {
                sessions.retain(|session| Some(&session.jid) > after.as_ref());
            }
            sessions.sort_by(|one, other| one.jid.cmp(&other.jid));
            if !sessions.is_empty() {
                found.push((account.clone(), sessions));
            }
        }
    }
    Ok(found)
}

/// The entries of an account's sessions, with their presence.
async fn entries(
    context: &AdminContext,
    account: &BareJid,
    sessions: &[SessionInfo],
) -> OperationResult<Vec<SessionEntry>> {
    let PresenceList { mut clients } = match context.send_request(account, ListPresence {}).await {
        Ok(list) => list,
        // The account was removed a moment ago.
        Err(error) if error.kind == ControlErrorKind::NotFound => return Ok(Vec::new()),
        Err(error) if error.kind == ControlErrorKind::Refused => {
            return Err(ControlError::unavailable(format!(
                "the cluster member of {account} runs a version that cannot tell presence; try again once it is upgraded"
            )));
        }
        Err(_) => return Err(unknown_error(account)),
    };
    let mut entries = Vec::new();
    for session in sessions {
        let index = clients.iter().position(|client| client.resource == session.jid.resource());
        let presence = index.map(|index| SessionPresence::from(clients.swap_remove(index)));
        entries.push(SessionEntry { presence, ..SessionEntry::from_info(session) });
    }
    Ok(entries)
}

fn unknown_error(account: &BareJid) -> ControlError {
    ControlError::unavailable(format!(
        "the cluster member of {account} does not respond; try again in a few seconds"
    ))
}

impl From<ClientPresence> for SessionPresence {
    fn from(ClientPresence { show, status, payload, .. }: ClientPresence) -> Self {
        Self { show, status, payload }
    }
}
