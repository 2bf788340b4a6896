//! `stentor user list`, `search` and `show`: the state of accounts.

use std::collections::BTreeMap;

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_auth::HashAlgorithm;
use stentor_engine::{CommandReply, EntityCommand, SessionInfo};
use stentor_entity_core::account_model::{DisabledRecord, is_online};
use stentor_runtime::RuntimeHandle;
use stentor_store::RowOwner;
use stentor_xmpp::BareJid;

use super::devices::age;
use super::person_names::{NameTable, PersonNames};
use super::sessions::{self, SessionEntry, WAITING_TO_RESUME, format_sessions};
use super::user_selection::{AccountFilter, check_search_text, matching_members, search_target};
use super::user_trash::DeletedAccount;
use crate::cli::{CliError, CliSession, duration, table};
use crate::inputs::{AccountJid, DisableCause, DomainInput, GroupJid, TimeInput};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, SEARCH_RESULTS_MAX};
use crate::name_index::NameMatches;
use crate::operations::shared::account_state::{AccountState, CreationPeriod, creation_time};
use crate::operations::shared::invited_people::{self, InvitedPerson};
use crate::operations::shared::mutes::{self, MuteEntry};
use crate::range::AddressRange;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, ResultPage, members,
};

/// List the accounts
#[derive(Debug, Default, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListUsers {
    /// List only the accounts of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// List only the addresses that begin with this text
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// List only the accounts that were created since this time, such as 2h or 2026-01-31T12:00:00Z. That leaves
    /// out those whose time is unknown, such as imported ones
    #[arg(long, value_name = "TIME")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_since: Option<TimeInput>,
    /// List only the accounts that were created before this time. That leaves out those whose time is unknown
    #[arg(long, value_name = "TIME")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub created_before: Option<TimeInput>,
    /// The maximum number of entries per page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The last address of the previous page
    #[arg(skip)]
    pub after: Option<AccountJid>,
}

/// An account in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UserEntry {
    /// The account's address.
    pub jid: String,
    /// The name in the person's profile. Present only in search results, and only if the account has a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The name that an administrator has given, and the person's own. Present only in search results.
    #[serde(flatten)]
    #[schemars(description = "")]
    pub names: PersonNames,
    /// The account's sessions, with those that wait to be resumed. Zero if they are not known.
    pub sessions: u64,
    /// True if a client is connected.
    #[serde(default)]
    pub is_online: bool,
    /// True if the cluster member that serves the account did not respond. Omitted otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sessions_unknown: bool,
    /// True if the account is disabled.
    #[serde(default)]
    pub is_disabled: bool,
    /// Why the account is disabled. Omitted if it is not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<DisabledEntry>,
    /// Seconds since the last login or logout. Zero while the account is online. `null` if unknown.
    #[serde(default)]
    pub seen_seconds: Option<u64>,
    /// When the account was created (RFC 3339). `null` if that is unknown, as for an imported account.
    #[serde(default)]
    pub created: Option<String>,
}

impl ListUsers {
    fn period(&self) -> CreationPeriod {
        CreationPeriod { since: self.created_since, before: self.created_before }
    }
}

impl Operation for ListUsers {
    // A page of a period may have to read all accounts.
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.list", AdminRole::Read, OperationEffect::Reads).long_running();
    type Output = ResultPage<UserEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    fn validate(&self) -> OperationResult<()> {
        self.period().validate()
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let administration = &context.administration;
        let period = self.period();
        let host = self.host.map(|host| host.0).or_else(|| caller.domain.clone());
        if let Some(host) = &host {
            context.require_served(host)?;
        }
        let range = AddressRange::new(self.prefix, self.after.map(|after| after.to_string()), self.limit)?;
        let list = host.map_or(stentor_store::OwnerList::Accounts, |host| {
            stentor_store::OwnerList::AccountsOf(host.into())
        });
        let mut after = range.after.clone();
        let mut listed = Vec::new();
        let page_size = if period.is_bounded() { CONTROL_PAGE_ENTRIES_MAX } else { range.limit };
        // Some accounts are left out, so one page of the index may not fill the page of the list.
        loop {
            let (accounts, has_more) =
                index_page(administration, list.clone(), &range, after, page_size).await?;
            after = accounts.last().map(BareJid::to_string);
            listed.extend(entries(context, accounts, period).await?);
            if !has_more || after.is_none() || listed.len() >= range.limit {
                let has_more = has_more || listed.len() > range.limit;
                listed.truncate(range.limit);
                return Ok(ResultPage::new(listed, has_more));
            }
        }
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        list_lines(&page.entries, self.period(), &NameTable::default())
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let users =
            cli_session.fetch_all_pages(&mut self, |list, last| list.after = last.jid.parse().ok())?;
        let names = NameTable::fetch(cli_session, users.iter().map(|user| user.jid.as_str()))?;
        cli_session.output.print(&users, |users| list_lines(users, self.period(), &names))
    }
}

/// The table of `user list`. It has the times of creation if `period` selects by them, and a column of names if somebody
/// has one.
fn list_lines(users: &[UserEntry], period: CreationPeriod, names: &NameTable) -> Vec<String> {
    let has_names = users.iter().any(|user| names.label(&user.jid).is_some());
    let mut columns = vec!["ACCOUNT", "SESSIONS", "STATE", "LAST SEEN"];
    if period.is_bounded() {
        columns.push("CREATED");
    }
    if has_names {
        columns.push("NAME");
    }
    user_table(&columns, users, |user| {
        let mut row = user_row(user);
        if period.is_bounded() {
            row.push(user.created.clone().unwrap_or_default());
        }
        if has_names {
            row.push(names.label(&user.jid).unwrap_or_else(|| "-".to_owned()));
        }
        row
    })
}

/// The accounts of a range that follow `after`, and whether there are more.
async fn index_page(
    administration: &RuntimeHandle,
    list: stentor_store::OwnerList,
    range: &AddressRange,
    after: Option<String>,
    limit: usize,
) -> OperationResult<(Vec<BareJid>, bool)> {
    let after = after.map(|address| list.position(RowOwner { kind: b'u', address: address.as_str().into() }));
    let store = administration.store().clone();
    let index_entries =
        tokio::task::spawn_blocking(move || store.index_entries(&list, after.as_ref(), limit + 1)).await;
    let index_entries = index_entries.map_err(ControlError::unexpected)?.map_err(ControlError::unexpected)?;
    let owners = index_entries
        .iter()
        .map(|index_entry| &index_entry.owner)
        .filter(|owner| range.contains(&owner.address));
    let has_more = owners.clone().count() > limit;
    Ok((owners.take(limit).filter_map(|owner| BareJid::parse(&owner.address).ok()).collect(), has_more))
}

/// Builds the list entries of those of these accounts that were created in `period`, except the deleted ones.
async fn entries(
    context: &AdminContext,
    accounts: Vec<BareJid>,
    period: CreationPeriod,
) -> OperationResult<Vec<UserEntry>> {
    // The queries run concurrently, so that the store can serve many of them with one statement.
    let times = try_join_all(accounts.iter().map(|account| creation_time(context, account))).await?;
    let matching = accounts.into_iter().zip(times).filter(|(_, created)| period.contains(*created));
    let (accounts, times): (Vec<_>, Vec<_>) = matching.unzip();
    let sessions = members::sessions(&context.administration, &accounts).await;
    let states = try_join_all(accounts.iter().map(|account| AccountState::read(context, account))).await?;
    let mut entries = Vec::with_capacity(accounts.len());
    for (((account, created), sessions), state) in accounts.iter().zip(times).zip(sessions).zip(states) {
        entries.extend(state.map(|state| entry(account, created, sessions, state)));
    }
    Ok(entries)
}

/// Builds the list entry of an account. `sessions` is `None` if they are not known.
fn entry(
    account: &BareJid,
    created: Option<u64>,
    sessions: Option<Vec<SessionInfo>>,
    state: AccountState,
) -> UserEntry {
    let is_sessions_unknown = sessions.is_none();
    let sessions = sessions.unwrap_or_default();
    let is_online = is_online(&sessions);
    let seen = sessions.iter().map(|session| session.since).chain(state.seen).max();
    UserEntry {
        jid: account.to_string(),
        name: None,
        names: PersonNames::default(),
        sessions: sessions.len() as u64,
        is_online,
        is_sessions_unknown,
        is_disabled: state.disabled.is_some(),
        disabled: state.disabled.map(DisabledEntry::from),
        seen_seconds: if is_online { Some(0) } else { seen.map(age) },
        created: created.map(AdminContext::timestamp),
    }
}

fn user_row(user: &UserEntry) -> Vec<String> {
    let state = if user.is_disabled { "disabled" } else { "enabled" };
    let seen = match user.seen_seconds {
        _ if user.is_online => "now".to_owned(),
        Some(seconds) => format!("{} ago", duration(seconds)),
        None => "-".to_owned(),
    };
    let sessions = if user.is_sessions_unknown {
        "?".to_owned()
    } else if user.sessions > 0 && !user.is_online {
        format!("{}, {WAITING_TO_RESUME}", user.sessions)
    } else {
        user.sessions.to_string()
    };
    vec![user.jid.clone(), sessions, state.to_owned(), seen]
}

/// The table of these accounts. If one is suspended or banned, a last column says why each is disabled.
fn user_table(columns: &[&str], users: &[UserEntry], row: impl Fn(&UserEntry) -> Vec<String>) -> Vec<String> {
    let mut columns = columns.to_vec();
    let mut rows: Vec<_> = users.iter().map(row).collect();
    let causes: Vec<Option<DisableCause>> = users.iter().map(|user| user.disabled.as_ref()?.cause).collect();
    if causes.iter().any(|cause| *cause > Some(DisableCause::Left)) {
        columns.push("CAUSE");
        for (row, cause) in rows.iter_mut().zip(causes) {
            row.push(cause.map_or_else(|| "-".to_owned(), |cause| cause.to_string()));
        }
    }
    table(&columns, &rows)
}

/// Find accounts by any part of a name or address
///
/// Case and accents do not matter. The first search builds an index, which can take some minutes on a large server.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SearchUsers {
    /// The text to look for, such as müller
    pub text: String,
    /// Find only the accounts of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Find only the members of this group. An empty text then finds all of them
    #[arg(long)]
    pub group: Option<GroupJid>,
    /// With a group: the last address of the previous page
    #[arg(skip)]
    pub after: Option<AccountJid>,
    /// Also find the people who are only invited. That reads all invitations. The text output always has them
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invited: bool,
}

/// The accounts that a search has found.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct UserMatches {
    /// At most 50 accounts.
    pub entries: Vec<UserEntry>,
    /// True if more accounts may match. Search for a longer text to narrow the results.
    pub is_truncated: bool,
    /// True if the index is still being built, so that accounts may be missing.
    pub is_indexing: bool,
    /// True if a further page follows. Only a search in a group has pages.
    #[serde(default)]
    pub has_more: bool,
    /// With `invited`: at most 50 people who match, and have no account yet. Only the first page has them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invited: Vec<InvitedPerson>,
}

impl SearchUsers {
    async fn search_group(
        &self,
        context: &AdminContext,
        group: &BareJid,
        host: Option<&str>,
    ) -> OperationResult<NameMatches> {
        let after = self.after.as_deref();
        let filter = AccountFilter { text: &self.text, ..AccountFilter::default() };
        let members = matching_members(context, group, host, filter, after, SEARCH_RESULTS_MAX).await?;
        let is_truncated = members.len() > SEARCH_RESULTS_MAX;
        let mut accounts = Vec::new();
        for account in members.into_iter().take(SEARCH_RESULTS_MAX).map(|member| member.jid) {
            let profile = context.profile_summary(&account).await?.unwrap_or_default();
            accounts.push((account, profile));
        }
        Ok(NameMatches { accounts, is_truncated, is_indexing: false })
    }
}

impl Operation for SearchUsers {
    // It reveals names, so it needs the role of `profile show`.
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.search", AdminRole::Moderate, OperationEffect::Reads);
    type Output = UserMatches;

    fn target(&self) -> OperationTarget {
        search_target(self.host.as_ref(), self.group.as_ref())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<UserMatches> {
        check_search_text(&self.text)?;
        let host = context.scope(self.host.as_ref(), caller)?;
        let NameMatches { accounts, is_truncated, is_indexing } = match &self.group {
            Some(group) => self.search_group(context, group, host.as_deref()).await?,
            None => context.search_names(&self.text, host.as_deref(), SEARCH_RESULTS_MAX).await?,
        };
        let profiles: BTreeMap<String, _> =
            accounts.iter().map(|(account, profile)| (account.to_string(), profile.clone())).collect();
        let accounts = accounts.into_iter().map(|(account, _)| account).collect();
        let mut entries = entries(context, accounts, CreationPeriod::default()).await?;
        for entry in &mut entries {
            let Some(profile) = profiles.get(&entry.jid) else { continue };
            entry.name = profile.name();
            entry.names = PersonNames::new(profile);
        }
        let has_more = is_truncated && self.group.is_some();
        let mut invited = Vec::new();
        if self.invited && self.after.is_none() {
            invited =
                invited_people::search(context, host.as_deref(), self.group.as_deref(), &self.text).await?;
        }
        let is_truncated = is_truncated || invited.len() > SEARCH_RESULTS_MAX;
        invited.truncate(SEARCH_RESULTS_MAX);
        Ok(UserMatches { entries, is_truncated, is_indexing, has_more, invited })
    }

    fn format_output(&self, matches: &UserMatches) -> Vec<String> {
        let named_row = |user: &UserEntry| {
            let mut row = user_row(user);
            row.insert(1, user.names.label().unwrap_or_else(|| "-".to_owned()));
            row
        };
        let mut lines =
            user_table(&["ACCOUNT", "NAME", "SESSIONS", "STATE", "LAST SEEN"], &matches.entries, named_row);
        lines.extend(invited_people::lines(&matches.invited));
        if matches.is_truncated {
            lines.push("further accounts may match; search for a longer text".to_owned());
        }
        if matches.is_indexing {
            lines.push("the index is still being built, so accounts may be missing".to_owned());
        }
        lines
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        invited_people::call_and_print(cli_session, self, |search| &mut search.invited)
    }
}

/// Show one account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowUser {
    /// The account's address
    pub jid: AccountJid,
}

/// One account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct UserDetails {
    /// The account's address.
    pub jid: String,
    /// When the account was created (RFC 3339). `null` if that is unknown, as for an imported account.
    #[serde(default)]
    pub created: Option<String>,
    /// Set if the account is disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<DisabledEntry>,
    /// Set while the account is muted everywhere.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub muted: Option<MuteEntry>,
    /// Set if the account is deleted, and can still be restored.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted: Option<DeletedAccount>,
    /// True if it keeps the restriction of a former group, which `user.unrestrict` lifts.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub keeps_restriction: bool,
    /// The SASL mechanisms for which it has credentials, or the kind of its provider.
    pub mechanisms: Vec<String>,
    /// Contacts on its roster.
    pub contacts: u64,
    /// The number of offline messages.
    pub offline_messages: u64,
    /// True if a client is connected.
    #[serde(default)]
    pub is_online: bool,
    /// The account's sessions, with those that wait to be resumed.
    pub sessions: Vec<SessionEntry>,
}

/// When and why an account was disabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct DisabledEntry {
    /// The seconds since it was disabled.
    pub age_seconds: u64,
    /// Whether the person has left, is suspended or is banned: the gravest cause.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cause: Option<DisableCause>,
    /// The reason, if one was given.
    pub reason: Option<String>,
    /// The further causes, which remain when that one is lifted.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<FurtherDisabling>,
}

/// A further cause for which an account is disabled.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FurtherDisabling {
    /// The cause.
    pub cause: DisableCause,
    /// Its reason, if one was given.
    pub reason: Option<String>,
}

impl DisabledEntry {
    /// Each further cause with its reason, such as `suspended for “spam”`.
    pub fn describe_others(&self) -> impl Iterator<Item = String> {
        self.others.iter().map(|other| other.cause.describe(other.reason.as_deref()))
    }
}

impl From<DisabledRecord> for DisabledEntry {
    fn from(record: DisabledRecord) -> Self {
        let gravest = record.gravest();
        let others = record.disablings().iter().skip(1).map(|other| FurtherDisabling {
            cause: other.cause,
            reason: other.reason.as_deref().map(Into::into),
        });
        Self {
            age_seconds: age(record.since),
            cause: Some(gravest.cause),
            reason: gravest.reason.map(Into::into),
            others: others.collect(),
        }
    }
}

impl Operation for ShowUser {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.show", AdminRole::Read, OperationEffect::Reads);
    type Output = UserDetails;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<UserDetails> {
        let jid = self.jid.0;
        let reply = context.send_command(&jid, EntityCommand::Describe).await;
        let CommandReply::Account { contacts, waiting } =
            invited_people::explain_missing(context, &jid, reply).await?
        else {
            return Err(ControlError::not_found(format!("there is no account {jid}"))
                .with_hint("`stentor user list` shows the accounts"));
        };
        let sessions = sessions::account_sessions(context, &jid).await?;
        let disabled = context.disabled_record(&jid).await?;
        let deletion = disabled.as_ref().and_then(|record| record.deletion);
        let deleted = deletion.map(|deletion| DeletedAccount::new(&jid, deletion));
        let credential =
            context.services.credentials.credential(&jid).await.map_err(ControlError::unexpected)?;
        let mechanisms = match context.providers.for_domain(jid.domain()) {
            Some(gate) => vec![format!("by {}", gate.provider.description())],
            None => credential.into_account().as_ref().map(mechanisms).unwrap_or_default(),
        };
        Ok(UserDetails {
            jid: jid.to_string(),
            created: creation_time(context, &jid).await?.map(AdminContext::timestamp),
            disabled: disabled.map(DisabledEntry::from),
            muted: mutes::find(context, &jid, None).await?,
            deleted,
            keeps_restriction: context.group_memberships(&jid).await?.has_former_restriction(),
            mechanisms,
            contacts,
            offline_messages: waiting,
            is_online: is_online(&sessions),
            sessions: sessions.iter().map(SessionEntry::from_info).collect(),
        })
    }

    fn format_output(&self, user: &UserDetails) -> Vec<String> {
        let mut lines = vec![
            format!("account:           {}", user.jid),
            format!("created:           {}", user.created.as_deref().unwrap_or("unknown")),
            format!("mechanisms:        {}", user.mechanisms.join(", ")),
            format!("contacts:          {}", user.contacts),
            format!("offline messages:  {}", user.offline_messages),
            format!("sessions:          {}", user.sessions.len()),
        ];
        if let Some(disabled) = &user.disabled {
            let why = disabled.reason.iter().map(|reason| format!(": {reason}")).collect::<String>();
            lines.push(format!("disabled:          {} ago{why}", duration(disabled.age_seconds)));
            lines.extend(disabled.cause.map(|cause| format!("cause:             {cause}")));
            lines.extend(disabled.describe_others().map(|other| format!("also:              {other}")));
        }
        lines.extend(user.muted.iter().map(|mute| format!("muted:             {}", mute.describe())));
        if user.keeps_restriction {
            lines.push("restricted:        by a former group".to_owned());
        }
        if let Some(deleted) = &user.deleted {
            lines.push(format!(
                "deleted:           {}; it can be restored until {}",
                deleted.time, deleted.expires
            ));
        }
        if !user.sessions.is_empty() {
            lines.extend(format_sessions(&user.sessions).into_iter().map(|line| format!("  {line}")));
        }
        lines
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        let user = cli_session.call(&self)?;
        let names = NameTable::fetch(cli_session, [user.jid.as_str()])?;
        let mut lines = self.format_output(&user);
        if let Some(name) = names.label(&user.jid) {
            lines.insert(1, format!("name:              {name}"));
        }
        cli_session.output.print(&user, |_| lines)
    }
}

/// The SASL mechanisms for which a credential has keys.
pub(crate) fn mechanisms(credential: &stentor_auth::Credential) -> Vec<String> {
    let named = [
        (HashAlgorithm::Sha512, "SCRAM-SHA-512"),
        (HashAlgorithm::Sha256, "SCRAM-SHA-256"),
        (HashAlgorithm::Sha1, "SCRAM-SHA-1"),
    ];
    named
        .into_iter()
        .filter(|(hash, _)| credential.has_keys(*hash))
        .map(|(_, name)| name.to_owned())
        .collect()
}
