//! `stentor user mute`, `unmute` and `muted`.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, FormatChange};
use stentor_entity_core::admin_tasks::{AdminCommand, Announcement, AnnouncementOutcome};
use stentor_entity_core::mutes::{Mute, MuteScope};
use stentor_xmpp::BareJid;

use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountJid, DomainInput, EndTimeInput, RoomJid};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, MUTE_DAYS_MAX, MUTE_REASON_BYTES_MAX};
use crate::listing::check_registry_position;
use crate::operations::messages::rooms::require_room_service;
use crate::operations::programs::sending::validate_text;
use crate::operations::shared::account_lookup;
use crate::operations::shared::mutes::{self, MuteEntry};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, CursorPage, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Mute a person for some time
///
/// They can still log in and read, but show others no text: no message, status, new nickname or change of their
/// profile. They are told until when. A further mute replaces this one.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MuteUser {
    /// The person's address. In a room, it may be of another server
    pub jid: AccountJid,
    /// A duration such as 30m, 2h or 7d, or a time such as 2026-01-31T12:00:00Z
    pub until: EndTimeInput,
    /// Mute the person only in this room
    #[arg(long)]
    pub room: Option<RoomJid>,
    /// A reason to show to the person
    #[arg(long)]
    pub reason: Option<String>,
}

impl Operation for MuteUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.mute", AdminRole::Moderate, OperationEffect::Changes)
            .waits_for(FormatChange::Mutes);
    type Output = MuteEntry;

    fn target(&self) -> OperationTarget {
        target(&self.jid, self.room.as_deref()).detail(format!("until {}", self.until))
    }

    fn validate(&self) -> OperationResult<()> {
        let now = AdminContext::now();
        if self.until.0 <= now {
            return Err(ControlError::refused("the end of a mute must be in the future"));
        }
        // The input is rounded up to a second.
        if (self.until.0 - now).saturating_sub(1_000) > MUTE_DAYS_MAX * 86_400_000 {
            return Err(ControlError::refused(format!("a mute lasts at most {MUTE_DAYS_MAX} days")));
        }
        match self.reason.as_deref() {
            None | Some("") => Ok(()),
            Some(reason) if reason.len() > MUTE_REASON_BYTES_MAX => {
                Err(ControlError::refused(format!("a reason has at most {MUTE_REASON_BYTES_MAX} bytes")))
            }
            Some(reason) => validate_text(reason),
        }
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<MuteEntry> {
        let room = self.room.as_deref();
        check_scope(context, &self.jid, room)?;
        let is_own_account = is_own_account(context, caller, &self.jid);
        if is_own_account && !account_lookup::exists(context, &self.jid).await? {
            return Err(ControlError::not_found(format!("there is no account {}", self.jid)));
        }
        let mute = Mute { until: self.until.0, reason: self.reason.filter(|reason| !reason.is_empty()) };
        mutes::change(context, &self.jid, room, Some(mute.clone())).await?;
        if is_own_account {
            notify(context, &self.jid, mute.explanation(MuteScope::from(room))).await?;
        }
        Ok(MuteEntry::new(&self.jid, room, mute))
    }

    fn format_output(&self, mute: &MuteEntry) -> Vec<String> {
        vec![format!("{} is muted{} until {}", mute.jid, in_room(self.room.as_deref()), mute.until)]
    }
}

/// Lift a mute before its time is over
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnmuteUser {
    /// The person's address
    pub jid: AccountJid,
    /// Lift the mute in this room, and not that of the account
    #[arg(long)]
    pub room: Option<RoomJid>,
}

impl Operation for UnmuteUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.unmute", AdminRole::Moderate, OperationEffect::Changes)
            .waits_for(FormatChange::Mutes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        target(&self.jid, self.room.as_deref())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let room = self.room.as_deref();
        check_scope(context, &self.jid, room)?;
        if mutes::find(context, &self.jid, room).await?.is_none() {
            let place = if room.is_some() { in_room(room) } else { " as an account".to_owned() };
            return Err(ControlError::not_found(format!("{} is not muted{place}", self.jid))
                .with_hint("`stentor user muted` lists the mutes, with their rooms"));
        }
        mutes::change(context, &self.jid, room, None).await?;
        if is_own_account(context, caller, &self.jid) {
            notify(context, &self.jid, format!("Your mute{} is lifted.", in_room(room))).await?;
        }
        Done::OK
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the mute is lifted".to_owned()]
    }
}

/// As with a ban from a room, a mute there needs rights over the room, and none over the person.
fn target(person: &BareJid, room: Option<&BareJid>) -> OperationTarget {
    match room {
        Some(room) => OperationTarget::room(room).with_audited_account(person),
        None => OperationTarget::account(person),
    }
}

fn check_scope(context: &AdminContext, person: &BareJid, room: Option<&BareJid>) -> OperationResult<()> {
    match room {
        Some(room) => require_room_service(context, room),
        None if context.hosts().get(person.domain()).is_some() => Ok(()),
        None => Err(ControlError::not_found(format!(
            "{person} has no account on this server, and can only be muted in a room; name the room"
        ))),
    }
}

/// True for an address of this server within the caller's rights. A limited caller must not learn which accounts
/// another domain has, nor send them a text in that domain's name.
fn is_own_account(context: &AdminContext, caller: &Caller, person: &BareJid) -> bool {
    context.hosts().get(person.domain()).is_some()
        && caller.has_rights(AdminRole::Moderate, Some(person.domain()))
}

fn in_room(room: Option<&BareJid>) -> String {
    room.map(|room| format!(" in the room {room}")).unwrap_or_default()
}

/// Sends an account a message from its domain. If its inbox is full, the person reads of the mute in the next error.
async fn notify(context: &AdminContext, account: &BareJid, text: String) -> OperationResult<()> {
    let command = AdminCommand::Announce(Announcement::new(text, &AdminContext::now().to_string(), false));
    context.run_task::<AnnouncementOutcome>(&EntityKey::User(account.clone()), command).await.map(drop)
}

/// List the muted people, by the end of their mute
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListMutes {
    /// List only the mutes of this domain's accounts, and those in its rooms
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// The maximum number of entries per page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

impl Operation for ListMutes {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.muted", AdminRole::Read, OperationEffect::Reads);
    type Output = CursorPage<MuteEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    fn validate(&self) -> OperationResult<()> {
        self.after.as_deref().map_or(Ok(()), check_registry_position)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let host = context.scope(self.host.as_ref(), caller)?;
        let limit =
            self.limit.map_or(CONTROL_PAGE_ENTRIES_MAX, usize::from).clamp(1, CONTROL_PAGE_ENTRIES_MAX);
        mutes::list(context, host.as_deref(), self.after, limit).await
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |mute: &MuteEntry| {
            let room = mute.room.clone().unwrap_or_else(|| "everywhere".to_owned());
            let reason = mute.reason.clone().unwrap_or_else(|| "-".to_owned());
            vec![mute.jid.clone(), room, mute.until.clone(), reason]
        };
        table(&["PERSON", "WHERE", "UNTIL", "REASON"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}
