//! `stentor session`: lists and ends the sessions of clients.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{CommandReply, EntityCommand, SessionInfo};
use stentor_xmpp::BareJid;

use crate::cli::{CliError, CliSession, duration, table};
use crate::inputs::{AccountJid, SessionJid};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, LOADED_USERS_PAGE_SIZE};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget, ResultPage, members,
};

/// List the sessions
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListSessions {
    /// List only the sessions of this account
    #[arg(long, value_name = "JID")]
    pub user: Option<AccountJid>,
    /// The last address of the previous page
    #[arg(skip)]
    pub after: Option<SessionJid>,
}

/// A bound session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SessionEntry {
    /// The session's address.
    pub jid: String,
    /// The priority of its presence. `null` before the first presence.
    pub priority: Option<i8>,
    /// The client's address. `null` while the session waits to be resumed.
    pub peer: Option<String>,
    /// Seconds since the session was bound.
    pub age_seconds: u64,
}

impl SessionEntry {
    pub(super) fn from_info(info: &SessionInfo) -> Self {
        Self {
            jid: info.jid.to_string(),
            priority: info.priority,
            peer: info.peer.map(|peer| peer.to_string()),
            age_seconds: AdminContext::now().saturating_sub(info.since) / 1_000,
        }
    }
}

impl Operation for ListSessions {
    const METADATA: OperationMetadata =
        OperationMetadata::new("session.list", AdminRole::Read, OperationEffect::Reads);
    type Output = ResultPage<SessionEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.user.as_ref().map(|user| user.domain()))
    }

    /// Lists the sessions of one user, or of all users that are loaded on any cluster member.
    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let mut entries = Vec::new();
        let is_named = self.user.is_some();
        let mut is_last = is_named;
        let after = self.after.as_ref().and_then(|after| after.to_full());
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

pub(super) fn format_sessions(sessions: &[SessionEntry]) -> Vec<String> {
    let row = |session: &SessionEntry| {
        vec![
            session.jid.clone(),
            session.priority.map_or("none".to_owned(), |priority| priority.to_string()),
            session.peer.clone().unwrap_or_else(|| "away".to_owned()),
            duration(session.age_seconds),
        ]
    };
    let rows: Vec<_> = sessions.iter().map(row).collect();
    table(&["SESSION", "PRIORITY", "FROM", "AGE"], &rows)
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
            return Err(ControlError::not_found(format!(
                "there is no session of {jid}; `stentor session list` shows the sessions"
            )));
        }
        context.send_command(&user, EntityCommand::Kick(jid.resource().map(Into::into), text)).await?;
        Ok(EndedSessionCount { ended })
    }

    fn format_output(&self, EndedSessionCount { ended }: &EndedSessionCount) -> Vec<String> {
        vec![format!("sessions ended: {ended}")]
    }
}
