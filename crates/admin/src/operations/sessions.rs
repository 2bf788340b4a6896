//! `stentor session`: lists and ends the sessions of clients.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{Command, Reply, SessionInfo};
use stentor_xmpp::BareJid;

use crate::cli::{Failure, Terminal, duration, table};
use crate::inputs::{Account, Session};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, LOADED_PAGE};
use crate::{
    About, Answer, Caller, Context, ControlError, ControlErrorKind, Effect, Operation, Page, Role, Target,
    members,
};

/// List the sessions
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// List only the sessions of this account
    #[arg(long, value_name = "JID")]
    pub user: Option<Account>,
    /// The last address of the previous page
    #[arg(skip)]
    pub after: Option<Session>,
}

/// A bound session.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct SessionEntry {
    /// Its address.
    pub jid: String,
    /// The priority of its presence. `None` before the first presence.
    pub priority: Option<i8>,
    /// The client's address. `None` while the session waits to be resumed.
    pub peer: Option<String>,
    /// Seconds since it was bound.
    pub age_seconds: u64,
}

impl SessionEntry {
    pub(super) fn of(info: &SessionInfo) -> Self {
        Self {
            jid: info.jid.to_string(),
            priority: info.priority,
            peer: info.peer.map(|peer| peer.to_string()),
            age_seconds: Context::now().saturating_sub(info.since) / 1_000,
        }
    }
}

impl Operation for List {
    const ABOUT: About = About::new("session.list", Role::Read, Effect::Reads).level(1);
    type Output = Page<SessionEntry>;

    fn target(&self) -> Target {
        Target::filtered(self.user.as_ref().map(|user| user.domain()))
    }

    /// Lists those of one user, or of all that some member has loaded.
    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        let mut entries = Vec::new();
        let is_named = self.user.is_some();
        let mut is_last = is_named;
        let after = self.after.as_ref().and_then(|after| after.to_full());
        // The previous page may have ended in the middle of a user's sessions.
        let mut behind = self.user.map(|user| user.0).or_else(|| self.after.map(|after| after.to_bare()));
        let mut users: Vec<_> = behind.iter().cloned().collect();
        loop {
            users.retain(|user| is_named || caller.domain.as_ref().is_none_or(|own| own == user.domain()));
            for user in &users {
                let mut sessions = match of(context, user).await {
                    // Some loaded users have no account. They were only loaded because of a request.
                    Err(error) if error.kind == ControlErrorKind::NotFound && !is_named => continue,
                    sessions => sessions?,
                };
                if let Some(after) = after.as_ref().filter(|after| after.to_bare() == *user) {
                    sessions.retain(|info| info.jid > *after);
                }
                sessions.sort_by(|one, other| one.jid.cmp(&other.jid));
                entries.extend(sessions.iter().map(SessionEntry::of));
                if entries.len() > CONTROL_PAGE_ENTRIES_MAX {
                    entries.truncate(CONTROL_PAGE_ENTRIES_MAX);
                    return Ok(Page::new(entries, true));
                }
            }
            if is_last {
                return Ok(Page::new(entries, false));
            }
            users = members::loaded(&context.administration, behind, LOADED_PAGE).await?;
            is_last = users.len() < LOADED_PAGE;
            behind = users.last().cloned();
        }
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        show_sessions(&page.entries)
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_pages(self, |list, last| list.after = last.jid.parse().ok())
    }
}

/// The sessions of an account.
pub(crate) async fn of(context: &Context, jid: &BareJid) -> Answer<Vec<SessionInfo>> {
    match context.ask(jid, Command::Sessions).await? {
        Reply::Sessions(sessions) => Ok(sessions),
        _ => Ok(Vec::new()),
    }
}

pub(super) fn show_sessions(sessions: &[SessionEntry]) -> Vec<String> {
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

/// End one session (juliet@example.org/phone), or all sessions of an account (juliet@example.org)
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Kick {
    /// The session's or the account's address
    pub jid: Session,
    /// A text for the client
    #[arg(long)]
    pub reason: Option<String>,
}

/// Sessions that were ended.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Ended {
    /// Their number.
    pub ended: u64,
}

impl Operation for Kick {
    const ABOUT: About = About::new("session.kick", Role::Moderate, Effect::Changes).level(1);
    type Output = Ended;

    fn target(&self) -> Target {
        Target::account(&self.jid.to_bare()).naming(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Ended> {
        let text = self.reason.unwrap_or_else(|| "ended by an administrator".to_owned());
        let (user, jid) = (self.jid.to_bare(), self.jid.0);
        let before = of(context, &user).await?;
        let ended = before.iter().filter(|info| jid.is_bare() || jid == info.jid).count() as u64;
        if ended == 0 {
            return Err(ControlError::not_found(format!("there is no session of {jid}")));
        }
        context.ask(&user, Command::Kick(jid.resource().map(Into::into), text)).await?;
        Ok(Ended { ended })
    }

    fn lines(&self, Ended { ended }: &Ended) -> Vec<String> {
        vec![format!("sessions ended: {ended}")]
    }
}
