//! `stentor user banned` and `unban`: the addresses of other servers that are refused.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::HostRules;
use stentor_entity_core::account_model::DisableCause;
use stentor_entity_core::protocol::accounts::{EnableIfAllowed, RecheckRooms};
use stentor_jobs::health::summarize_names;
use stentor_xmpp::BareJid;

use super::enabling;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountOrDomainJid, DomainInput};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::listing::CursorPage;
use crate::revocations::Revocation;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, ControlErrorKind, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// Where a person's account is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum AccountOrigin {
    Local,
    /// At another server, at a component, or beyond the caller's domain.
    Remote,
}

/// Where an address is, if the caller may ban it.
pub(super) fn origin(
    context: &AdminContext,
    caller: &Caller,
    jid: &BareJid,
) -> OperationResult<AccountOrigin> {
    let hosts = context.hosts();
    match (&caller.domain, hosts.get(jid.domain())) {
        _ if !hosts.serves(jid.domain()) => Ok(AccountOrigin::Remote),
        (_, None) => Err(ControlError::refused(format!(
            "{jid} is a room or a node, so ban the user's own address instead"
        ))
        .with_hint("`stentor room show` shows the address behind a nickname")),
        (Some(own), _) if own != jid.domain() => Ok(AccountOrigin::Remote),
        _ => Ok(AccountOrigin::Local),
    }
}

/// The name of the rules of one host, or of all.
pub(super) fn rules_name(scope: Option<&str>) -> &str {
    scope.unwrap_or(HostRules::ALL)
}

impl AdminContext {
    /// Has the rules with this name refuse addresses or domains, or no longer. Returns whether they have refused one before.
    pub(crate) async fn set_banned(
        &self,
        scope: &str,
        senders: &[BareJid],
        is_banned: bool,
    ) -> OperationResult<bool> {
        let change = |rules: &mut HostRules| {
            for sender in senders {
                if is_banned {
                    rules.banned.insert(sender.to_string());
                } else {
                    rules.banned.remove(sender.as_str());
                }
            }
            Ok(())
        };
        let earlier = self.catalog_sync.change_rules(scope, change).await?;
        for sender in senders {
            let person = self.recorded_name(sender);
            self.revocations.record(Revocation::Ban { scope: scope.to_owned(), person, is_banned });
        }
        Ok(senders.iter().any(|sender| earlier.banned.contains(sender.as_str())))
    }
}

/// Lift a ban. Removed data is not restored
///
/// An account that is also suspended, or whose person has left, stays disabled.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnbanAddress {
    /// The banned address, on this server or another, or the banned domain
    pub jid: AccountOrDomainJid,
    /// The domain, if the address was banned only there
    #[arg(long)]
    pub host: Option<DomainInput>,
}

impl Operation for UnbanAddress {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.unban", AdminRole::Moderate, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str)).with_subject(&self.jid)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult {
        let scope = context.scope(self.host.as_ref(), caller)?;
        let jid = self.jid;
        let hosts = context.hosts();
        let rules = hosts.domains.rules(rules_name(scope.as_deref()));
        let is_listed = rules.is_some_and(|rules| rules.banned.contains(jid.as_str()));
        if !is_listed && jid.local().is_some() && origin(context, caller, &jid)? == AccountOrigin::Local {
            return unban_account(context, caller, &jid).await;
        }
        if context.set_banned(rules_name(scope.as_deref()), std::slice::from_ref(&jid.0), false).await? {
            return recheck_rooms(context, &jid).await;
        }
        if hosts.is_banned_by(rules_name(scope.as_deref()), jid.as_str()) {
            return Err(ControlError::not_found(format!(
                "{jid} has no ban of its own, but the ban of {} includes it; lift that ban",
                jid.domain()
            )));
        }
        let extent =
            scope.map_or_else(|| "for the whole server".to_owned(), |host| format!("specific to {host}"));
        Err(ControlError::not_found(format!("{jid} has no ban {extent}"))
            .with_hint("`stentor user banned` lists the bans"))
    }

    fn format_output(&self, done: &Done) -> Vec<String> {
        std::iter::once("the ban is lifted".to_owned()).chain(done.warnings.iter().cloned()).collect()
    }
}

/// Lifts the ban of an account of this server. It may stay disabled for another cause.
async fn unban_account(context: &AdminContext, caller: &Caller, jid: &BareJid) -> OperationResult {
    let record = context.disabled_record(jid).await?;
    // The account itself refuses if it is missing or deleted.
    if record.is_none_or(|record| record.has_cause(DisableCause::Banned) || record.deletion.is_some()) {
        context.send_request(jid, EnableIfAllowed { only_leaver: false, only_ban: true }).await?;
    }
    let mut warnings = enabling::remaining_causes(context, jid).await?;
    warnings.extend(remaining_bans_warning(context, caller, jid));
    Ok(Done { done: true, warnings })
}

/// The warning for an account of this server that the moderators of other domains have banned.
fn remaining_bans_warning(context: &AdminContext, caller: &Caller, jid: &BareJid) -> Option<String> {
    if caller.domain.is_some() {
        return None;
    }
    let hosts = context.hosts();
    let banning = hosts.domains.all_rules().filter(|rules| rules.banned.contains(jid.as_str()));
    let domains: Vec<String> = banning.map(|rules| rules.host.clone()).collect();
    (!domains.is_empty()).then(|| {
        format!(
            "the account {jid} is enabled, but stays banned from {}; to lift such a ban, name its domain",
            summarize_names(&domains)
        )
    })
}

/// Lets the rooms of an account of this server subscribe it again. An idle room would not notice the end of the ban.
async fn recheck_rooms(context: &AdminContext, jid: &BareJid) -> OperationResult {
    if jid.local().is_none() || context.hosts().get(jid.domain()).is_none() {
        return Done::OK;
    }
    match context.send_request(jid, RecheckRooms {}).await {
        Err(error) if error.kind != ControlErrorKind::NotFound => {
            let warning =
                "the account did not respond, so its rooms return to its chat list with their next message";
            Ok(Done { done: true, warnings: vec![warning.to_owned()] })
        }
        _ => Done::OK,
    }
}

/// List the banned addresses and domains of other servers. Banned local accounts are in the list of accounts
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListBans {
    /// List only the addresses that are banned on this domain alone
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A ban in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BanEntry {
    /// The banned address or domain.
    pub jid: String,
    /// The domain on which the address is banned. `null` for the whole server.
    pub host: Option<String>,
}

impl Operation for ListBans {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.banned", AdminRole::Read, OperationEffect::Reads);
    type Output = CursorPage<BanEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let scope = context.scope(self.host.as_ref(), caller)?;
        let hosts = context.hosts();
        let after = self.after.as_deref().and_then(|after| after.split_once(' ')).unwrap_or_default();
        let is_meant = |rules: &&HostRules| {
            *rules.host >= *after.0 && scope.as_ref().is_none_or(|host| *host == rules.host)
        };
        let all = hosts.domains.all_rules().filter(is_meant);
        let all = all.flat_map(|rules| rules.banned.iter().map(|jid| (rules.host.as_str(), jid.as_str())));
        let page: Vec<_> = all.filter(|ban| *ban > after).take(CONTROL_PAGE_ENTRIES_MAX).collect();
        let next = page.get(CONTROL_PAGE_ENTRIES_MAX - 1).map(|(host, jid)| format!("{host} {jid}"));
        let entry = |(host, jid): (&str, &str)| BanEntry {
            jid: jid.to_owned(),
            host: (host != HostRules::ALL).then(|| host.to_owned()),
        };
        Ok(CursorPage::from_entries(page.into_iter().map(entry).collect(), next))
    }

    fn format_output(&self, listing: &Self::Output) -> Vec<String> {
        let row = |ban: &BanEntry| {
            vec![ban.jid.clone(), ban.host.clone().unwrap_or_else(|| "all domains".to_owned())]
        };
        table(&["ADDRESS", "BANNED AT"], &listing.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}
