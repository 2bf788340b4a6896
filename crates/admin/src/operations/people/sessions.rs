//! `stentor session`: lists and ends the sessions of clients.

use std::collections::BTreeSet;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{CommandReply, EntityCommand, SessionInfo};
use stentor_entity_core::account_model::is_online;
use stentor_xmpp::BareJid;

use super::presence::{self, SessionPresence};
use crate::cli::{CliError, CliSession, duration, table};
use crate::inputs::{AccountJid, SessionJid};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, LOADED_USERS_PAGE_SIZE, PRESENCE_ACCOUNTS_MAX};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget, ResultPage, members,
};

/// The words for a session without a connection, in tables.
pub(super) const WAITING_TO_RESUME: &str = "waiting to resume";

/// List the sessions, or the presence of several accounts
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListSessions {
    /// List only the sessions of this account
    #[arg(long, value_name = "JID")]
    pub user: Option<AccountJid>,
    /// List the sessions of these accounts, up to 1,000, with their presence. This needs the role moderate
    #[arg(value_name = "ACCOUNT")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub accounts: Option<Vec<AccountJid>>,
    /// The last address of the previous page
    #[arg(skip)]
    pub after: Option<SessionJid>,
}

/// A bound session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SessionEntry {
    /// The session's address.
    pub jid: String,
    /// True if the client is connected. Otherwise it has lost its connection, and the session waits to be resumed.
    #[serde(default)]
    pub is_online: bool,
    /// The priority of its presence. `null` before the first presence.
    pub priority: Option<i8>,
    /// The client's address. `null` while the session waits to be resumed.
    pub peer: Option<String>,
    /// Seconds since the session was bound.
    pub age_seconds: u64,
    /// With `accounts`: the client's presence. Omitted if the client is not available to its contacts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub presence: Option<SessionPresence>,
}

impl SessionEntry {
    pub(super) fn from_info(info: &SessionInfo) -> Self {
        Self {
            jid: info.jid.to_string(),
            is_online: is_online([info]),
            priority: info.priority,
            peer: info.peer.map(|peer| peer.to_string()),
            age_seconds: AdminContext::now().saturating_sub(info.since) / 1_000,
            presence: None,
        }
    }
}

impl Operation for ListSessions {
    const METADATA: OperationMetadata =
        OperationMetadata::new("session.list", AdminRole::Read, OperationEffect::Reads).large_input();
    type Output = ResultPage<SessionEntry>;

    fn target(&self) -> OperationTarget {
        let named = self.user.iter().chain(self.accounts.iter().flatten());
        let domains: BTreeSet<&str> = named.map(|account| account.domain()).collect();
        domains.into_iter().fold(OperationTarget::filtered(None), OperationTarget::with_domain)
    }

    fn validate(&self) -> OperationResult<()> {
        match &self.accounts {
            Some(_) if self.user.is_some() => {
                Err(ControlError::bad_request("specify either `user` or `accounts`"))
            }
            Some(accounts) if accounts.len() > PRESENCE_ACCOUNTS_MAX => {
                Err(ControlError::bad_request(format!("specify at most {PRESENCE_ACCOUNTS_MAX} accounts")))
            }
            _ => Ok(()),
        }
    }

    /// Lists the sessions of the named users, or of all users that are loaded on any cluster member.
    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let after = self.after.as_ref().and_then(|after| after.to_full());
        if let Some(accounts) = self.accounts {
            // A status is what a person writes to their contacts, which the role of monitoring must not read.
            caller.require_role_for(AdminRole::Moderate, "reading presence")?;
            return presence::read_page(context, accounts, after).await;
        }
        let mut entries = Vec::new();
        let is_named = self.user.is_some();
        let mut is_last = is_named;
        // The previous page may have ended in the middle of a user's sessions.
        let mut last_user = self.user.map(|user| user.0).or_else(|| self.after.map(|after| after.to_bare()));
        let mut users: Vec<_> = last_user.iter().cloned().collect();
        loop {
            users.retain(|user| is_named || caller.domain.as_ref().is_none_or(|own| own == user.domain()));
            for user in &users {
                let mut sessions = match account_sessions(context, user).await {
                    // Some loaded users have no account. They were only loaded because of a request.
                    Err(error) if error.kind == ControlErrorKind::NotFound && !is_named => continue,
                    sessions => sessions?,
                };
                if let Some(after) = after.as_ref().filter(|after| after.to_bare() == *user) {
                    sessions.retain(|info| info.jid > *after);
                }
                sessions.sort_by(|one, other| one.jid.cmp(&other.jid));
                entries.extend(sessions.iter().map(SessionEntry::from_info));
                if entries.len() > CONTROL_PAGE_ENTRIES_MAX {
                    entries.truncate(CONTROL_PAGE_ENTRIES_MAX);
                    return Ok(ResultPage::new(entries, true));
                }
            }
            if is_last {
                return Ok(ResultPage::new(entries, false));
            }
            users = members::loaded(&context.administration, last_user, LOADED_USERS_PAGE_SIZE).await?;
            is_last = users.len() < LOADED_USERS_PAGE_SIZE;
            last_user = users.last().cloned();
        }
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        format_sessions(&page.entries)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_pages(self, |list, last| list.after = last.jid.parse().ok())
    }
}

/// The sessions of an account.
pub(crate) async fn account_sessions(
    context: &AdminContext,
    jid: &BareJid,
) -> OperationResult<Vec<SessionInfo>> {
    match context.send_command(jid, EntityCommand::ListSessions).await? {
        CommandReply::Sessions(sessions) => Ok(sessions),
        _ => Ok(Vec::new()),
    }
}

/// The table of sessions. It has two further columns if one has its presence.
pub(super) fn format_sessions(sessions: &[SessionEntry]) -> Vec<String> {
    let row = |session: &SessionEntry| {
        let peer = if session.is_online { session.peer.as_deref().unwrap_or("-") } else { WAITING_TO_RESUME };
        let mut row = vec![
            session.jid.clone(),
            session.priority.map_or("none".to_owned(), |priority| priority.to_string()),
            peer.to_owned(),
            duration(session.age_seconds),
        ];
        if let Some(presence) = &session.presence {
            row.push(presence.show.as_deref().unwrap_or("available").to_owned());
            row.push(presence.status.clone().unwrap_or_default());
        }
        row
    };
    let mut columns = vec!["SESSION", "PRIORITY", "FROM", "AGE"];
    if sessions.iter().any(|session| session.presence.is_some()) {
        columns.extend(["SHOW", "STATUS"]);
    }
    table(&columns, &sessions.iter().map(row).collect::<Vec<_>>())
}

/// Close one session (juliet@example.org/phone), or all sessions of an account (juliet@example.org)
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KickSessions {
    /// The session's or the account's address
    pub jid: SessionJid,
    /// A reason to show in the client
    #[arg(long)]
    pub reason: Option<String>,
}

/// Sessions that were closed.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Ended")]
pub struct EndedSessionCount {
    /// The number of closed sessions.
    pub ended: u64,
}

impl Operation for KickSessions {
    const METADATA: OperationMetadata =
        OperationMetadata::new("session.kick", AdminRole::Moderate, OperationEffect::Changes);
    type Output = EndedSessionCount;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid.to_bare()).with_audited_account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<EndedSessionCount> {
        let text = self.reason.unwrap_or_else(|| "ended by an administrator".to_owned());
        let user = self.jid.to_bare();
        let jid = self.jid.0;
        let before = account_sessions(context, &user).await?;
        let ended = before.iter().filter(|info| jid.is_bare() || jid == info.jid).count() as u64;
        if ended == 0 {
            return Err(ControlError::not_found(format!("there is no session of {jid}"))
                .with_hint("`stentor session list` shows the sessions"));
        }
        context.send_command(&user, EntityCommand::Kick(jid.resource().map(Into::into), text)).await?;
        Ok(EndedSessionCount { ended })
    }

    fn format_output(&self, EndedSessionCount { ended }: &EndedSessionCount) -> Vec<String> {
        vec![format!("sessions ended: {ended}")]
    }
}
