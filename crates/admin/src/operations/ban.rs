//! `stentor user ban`: stops a spammer, and removes what that address has sent.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{Command, Key};
use stentor_entities::chores::Order;
use stentor_entities::chores::purge::{self, Purge, Purged, Withheld};
use stentor_xmpp::BareJid;
use tokio::time::sleep;

use super::ban_list::{Origin, origin, rules_of};
use super::space::size;
use super::{files, invitation_list, reports, rooms, users};
use crate::cli::{Failure, Terminal};
use crate::inputs::{Account, Domain, Room, Time};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, RETRACTIONS_MAX, WALK_ATTEMPTS_MAX, WALK_RETRY_PAUSE};
use crate::walk::{Owners, Walk, note_failure};
use crate::{
    About, Answer, Caller, Context, ControlError, ControlErrorKind, Effect, Operation, Role, Target,
};

/// Ban a spammer, and remove what that address has sent
///
/// An account of this server is disabled. An address of another server is refused from now on. Its messages leave all
/// inboxes, archives and rooms. Its files, invitations and contact requests are deleted, and the reports about it are
/// dismissed. Nothing brings that back, so try --dry-run first. You can repeat the command if it breaks off.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Ban {
    /// The spammer's address, on this server or another
    pub jid: Account,
    /// A text for the clients of an account of this server
    #[arg(long)]
    pub reason: Option<String>,
    /// Remove only messages and files since this time, such as 2h, 7d or 2026-01-31 [default: all]
    #[arg(long)]
    pub since: Option<Time>,
    /// Clean only this domain. An address of another server is then banned only there
    #[arg(long)]
    pub host: Option<Domain>,
    /// Also destroy the rooms that only this address owns
    #[arg(long)]
    #[serde(default)]
    pub destroy_rooms: bool,
    /// Change nothing, and only count what would be removed
    #[arg(long)]
    #[serde(default)]
    pub dry_run: bool,
}

/// What a ban has removed, or would remove.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Removal {
    /// The banned address.
    pub jid: String,
    /// True if nothing was changed.
    pub is_dry_run: bool,
    /// True if the address is at a domain of this server.
    pub is_local: bool,
    /// Accounts that had something from it.
    pub accounts: u64,
    /// Its messages that waited for their recipients.
    pub waiting: u64,
    /// Its messages in the archives of their recipients.
    pub archived: u64,
    /// Its requests to become a contact.
    pub requests: u64,
    /// Rooms that had messages from it.
    pub rooms: u64,
    /// Its messages in these rooms.
    pub room_messages: u64,
    /// Its messages that waited for other servers.
    pub unsent: u64,
    /// Its uploaded files.
    pub files: u64,
    /// Their size.
    pub file_bytes: u64,
    /// The invitations in its name.
    pub invitations: u64,
    /// The reports about it.
    pub reports: u64,
    /// The number of rooms that only this address owns.
    pub owned: u64,
    /// The first 500 of them.
    pub own_rooms: Vec<String>,
    /// Accounts and rooms that did not answer. The server's log names them.
    pub failed: u64,
}

impl Operation for Ban {
    const ABOUT: About = About::new("user.ban", Role::Moderate, Effect::Destroys).long();
    type Output = Removal;

    fn target(&self) -> Target {
        let since = self.since.map(|since| format!("since {since}"));
        let flags = [(self.dry_run, "dry run"), (self.destroy_rooms, "destroy rooms")];
        let flags = flags.into_iter().filter(|(is_set, _)| *is_set).map(|(_, flag)| flag.to_owned());
        let detail = Some(flags.chain(since).collect::<Vec<_>>().join(", ")).filter(|it| !it.is_empty());
        Target::filtered(self.host.as_deref().map(String::as_str)).changing(&self.jid).detail(detail)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Removal> {
        let scope = context.scope(self.host.as_ref(), caller)?;
        let (scope, is_local) = (scope.as_deref(), origin(context, caller, &self.jid)? == Origin::Local);
        let mut removal =
            Removal { jid: self.jid.to_string(), is_dry_run: self.dry_run, is_local, ..Removal::default() };
        if is_local {
            self.stop_account(context, caller, &mut removal).await?;
        } else if !self.dry_run {
            let ban = |rules: &mut stentor_entities::Rules| {
                rules.banned.insert(self.jid.to_string());
                Ok(())
            };
            context.keeper.change_rules(rules_of(scope), ban).await?;
        }
        // Rooms come first, since more people see those messages.
        for (owners, noun) in [(Owners::Rooms, "rooms"), (Owners::Accounts, "accounts")] {
            let (mut walk, mut searched) = (Walk::new(context, owners, scope), 0);
            while let Some(page) = walk.next().await? {
                let results = join_all(page.iter().map(|owner| self.clean(context, caller, owner))).await;
                for (owner, result) in page.iter().zip(results) {
                    match result {
                        Ok(purged) => removal.add(owner, purged),
                        Err(error) => note_failure(&mut removal.failed, owner, &error)?,
                    }
                }
                searched += page.len();
                caller.report(format!("searched {searched} {noun}"));
            }
        }
        removal.reports = reports::dismiss_about(context, &self.jid, scope, self.dry_run).await?;
        Ok(removal)
    }

    fn lines(&self, it: &Removal) -> Vec<String> {
        let mut lines = vec![match it.is_dry_run {
            true => format!("dry run: a ban of {} would remove", it.jid),
            false => format!("{} is banned; removed:", it.jid),
        }];
        let mut add = |what: &str, count: String| lines.push(format!("  {what:31}{count}"));
        add("messages that wait", it.waiting.to_string());
        add("messages in archives", it.archived.to_string());
        add("contact requests", it.requests.to_string());
        add("  from accounts", it.accounts.to_string());
        add("messages in rooms", it.room_messages.to_string());
        add("  from rooms", it.rooms.to_string());
        if it.is_local {
            add("messages for other servers", it.unsent.to_string());
            add("files", format!("{} ({})", it.files, size(it.file_bytes)));
            add("invitations", it.invitations.to_string());
        }
        add("reports about it", it.reports.to_string());
        if it.owned > 0 {
            let fate = if self.destroy_rooms { "to destroy" } else { "which stay without --destroy-rooms" };
            let fate = if self.destroy_rooms && !it.is_dry_run { "now destroyed" } else { fate };
            lines.push(format!("rooms that only this address owns, {fate}: {}", it.owned));
            lines.extend(it.own_rooms.iter().map(|room| format!("  {room}")));
        }
        lines.extend(
            (it.failed > 0).then(|| format!("accounts and rooms that did not answer: {}", it.failed)),
        );
        lines
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        match terminal.show(&self)?.failed {
            0 => Ok(()),
            _ => Err(Failure::new(ControlErrorKind::Fault, "something may be left: repeat the command")),
        }
    }
}

impl Ban {
    fn since(&self) -> u64 {
        self.since.map_or(0, |since| since.0)
    }

    /// Disables an account of this server, and removes what it has itself. The account may have been removed before.
    async fn stop_account(&self, context: &Context, caller: &Caller, removal: &mut Removal) -> Answer<()> {
        let (jid, is_dry) = (&self.jid, self.dry_run);
        // Disabling removes them too, but does not count them.
        removal.invitations = invitation_list::revoke_all(context, jid, is_dry).await?;
        match context.ask(jid, Command::Describe).await {
            Ok(_) if is_dry => {}
            Ok(_) => drop(
                users::Disable { jid: jid.clone(), reason: self.reason.clone() }.run(context, caller).await?,
            ),
            Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
            Err(_) if stentor_xmpp::is_guest(jid) => {}
            Err(error) => drop(context.administration.removed_until(jid.0.clone()).await.ok_or(error)?),
        }
        // Its last messages must have arrived before their recipients are searched.
        for attempt in 1..=WALK_ATTEMPTS_MAX {
            let order = Order::Withhold { since: self.since(), is_dry };
            let withheld: Withheld =
                context.order(&Key::User(jid.0.clone()), order).await?.unwrap_or_default();
            removal.unsent += withheld.dropped;
            for domain in withheld.domains.iter().filter(|_| !is_dry).filter_map(|it| BareJid::parse(it).ok())
            {
                let order = Purge {
                    sender: jid.to_string(),
                    since: self.since(),
                    before: None,
                    retractions: 0,
                    is_dry,
                };
                context.order::<Purged>(&Key::Domain(domain), Order::Purge(order)).await?;
            }
            if is_dry || withheld.under_way == 0 {
                break;
            }
            if attempt == WALK_ATTEMPTS_MAX {
                let error = ControlError::fault("some of its messages have not arrived yet");
                note_failure(&mut removal.failed, &Key::User(jid.0.clone()), &error)?;
            }
            sleep(WALK_RETRY_PAUSE).await;
        }
        if !is_dry {
            removal.invitations += invitation_list::revoke_all(context, jid, false).await?;
        }
        // An S3 server that is away must not keep its messages in place.
        match files::delete_since(context, jid, Duration::from_millis(self.since()), is_dry).await {
            Ok(deleted) => (removal.files, removal.file_bytes) = deleted,
            Err(error) => note_failure(&mut removal.failed, &Key::User(jid.0.clone()), &error)?,
        }
        Ok(())
    }

    /// Removes its messages from an account or a room. Only those that know it are loaded.
    async fn clean(&self, context: &Context, caller: &Caller, owner: &Key) -> Answer<Purged> {
        let mut all = Purged::default();
        if !may_have_spam(context, owner, &self.jid).await? {
            return Ok(all);
        }
        loop {
            let (sender, retractions) = (self.jid.to_string(), RETRACTIONS_MAX.saturating_sub(all.archived));
            let order =
                Purge { sender, since: self.since(), before: all.next, retractions, is_dry: self.dry_run };
            let Some(portion) = context.order::<Purged>(owner, Order::Purge(order)).await? else {
                return Ok(all);
            };
            let (waiting, archived) = (all.waiting + portion.waiting, all.archived + portion.archived);
            all = Purged { waiting, archived, requests: all.requests + portion.requests, ..portion };
            if all.next.is_none() {
                break;
            }
        }
        if all.is_sole_owner && self.destroy_rooms && !self.dry_run {
            match (rooms::Destroy { room: Room(owner.jid().clone()), reason: None })
                .run(context, caller)
                .await
            {
                // A temporary room has ended when the spammer left.
                Err(error) if error.kind != ControlErrorKind::NotFound => return Err(error),
                _ => {}
            }
        }
        Ok(all)
    }
}

async fn may_have_spam(context: &Context, owner: &Key, sender: &BareJid) -> Answer<bool> {
    let hosts = context.hosts();
    let answers = context.rows(owner, purge::probe(owner, sender, &hosts)).await?;
    Ok(purge::is_known(owner, sender, &hosts, &answers)
        && (matches!(owner, Key::Room(_))
            || purge::has_rows(&context.rows(owner, purge::second_probe(sender)).await?)))
}

impl Removal {
    fn add(&mut self, owner: &Key, purged: Purged) {
        let Purged { waiting, archived, requests, is_sole_owner, .. } = purged;
        let has_some = u64::from(waiting + archived + requests > 0);
        if matches!(owner, Key::User(_)) {
            self.accounts += has_some;
            (self.waiting, self.archived) = (self.waiting + waiting, self.archived + archived);
            self.requests += requests;
            return;
        }
        (self.rooms, self.room_messages) = (self.rooms + has_some, self.room_messages + archived);
        self.owned += u64::from(is_sole_owner);
        if is_sole_owner && self.own_rooms.len() < CONTROL_PAGE_ENTRIES_MAX {
            self.own_rooms.push(owner.jid().to_string());
        }
    }
}
