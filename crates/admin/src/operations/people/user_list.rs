//! `stentor user list`, `search` and `show`: the state of accounts.

use std::collections::BTreeMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_auth::{HashAlgorithm, KnownClient};
use stentor_engine::{CommandReply, EntityCommand, EntityKey, QueryResult, StoreQuery};
use stentor_entity_core::account_model::{DISABLED, DisabledRecord, collection};
use stentor_runtime::RuntimeHandle;
use stentor_store::RowOwner;
use stentor_xmpp::BareJid;

use super::devices::age;
use super::sessions::{self, SessionEntry, format_sessions};
use super::user_selection::{AccountFilter, check_search_text, matching_members, search_target};
use super::user_trash::DeletedAccount;
use crate::cli::{CliError, CliSession, duration, table};
use crate::inputs::{AccountJid, DisableCause, DomainInput, GroupJid};
use crate::limits::SEARCH_RESULTS_MAX;
use crate::name_index::NameMatches;
use crate::operations::shared::invited_people::{self, InvitedPerson};
use crate::range::AddressRange;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, ResultPage, members,
};

/// The record of the last logout (XEP-0012), in the collection `state`.
const LAST_LOGOUT_RECORD: &str = "last";
/// More devices than an account can have.
const DEVICES_MAX: u32 = 1_000;

/// List the accounts
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListUsers {
    /// List only the accounts of this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// List only the addresses that begin with this text
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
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
    /// The person's name. Present only in search results, and only if the account has a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// The account's bound sessions. Zero if they are not known.
    pub sessions: u64,
    /// True if the cluster member that serves the account did not respond. Omitted otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_sessions_unknown: bool,
    /// True if the account is disabled.
    #[serde(default)]
    pub is_disabled: bool,
    /// Why the account is disabled. Omitted if it is not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<DisabledEntry>,
    /// Seconds since the last login or logout. Zero while the account has a session. `null` if unknown.
    #[serde(default)]
    pub seen_seconds: Option<u64>,
}

impl Operation for ListUsers {
    const METADATA: OperationMetadata =
        OperationMetadata::new("user.list", AdminRole::Read, OperationEffect::Reads);
    type Output = ResultPage<UserEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let administration = &context.administration;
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
        // Deleted accounts are left out, so one page of the index may not fill the page of the list.
        loop {
            let (accounts, has_more) = index_page(administration, list.clone(), &range, after).await?;
            after = accounts.last().map(BareJid::to_string);
            listed.extend(entries(administration, accounts).await?);
            if !has_more || after.is_none() || listed.len() >= range.limit {
                let has_more = has_more || listed.len() > range.limit;
                listed.truncate(range.limit);
                return Ok(ResultPage::new(listed, has_more));
            }
        }
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        user_table(&["ACCOUNT", "SESSIONS", "STATE", "LAST SEEN"], &page.entries, user_row)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session
            .print_all_pages(self, |list, last| list.after = BareJid::parse(&last.jid).ok().map(AccountJid))
    }
}

/// The accounts of a range that follow `after`, and whether there are more.
async fn index_page(
    administration: &RuntimeHandle,
    list: stentor_store::OwnerList,
    range: &AddressRange,
    after: Option<String>,
) -> OperationResult<(Vec<BareJid>, bool)> {
    let after = after.map(|address| list.position(RowOwner { kind: b'u', address: address.as_str().into() }));
    let store = administration.store().clone();
    let limit = range.limit;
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

/// Builds the list entries of these accounts, except the deleted ones.
async fn entries(administration: &RuntimeHandle, accounts: Vec<BareJid>) -> OperationResult<Vec<UserEntry>> {
    let sessions = members::count_sessions(administration, &accounts).await;
    // Run all queries concurrently, so that the store can serve many of them with one statement.
    let read = |(jid, sessions)| {
        let administration = administration.clone();
        tokio::spawn(async move { entry(&administration, jid, sessions).await })
    };
    let reading: Vec<_> = accounts.into_iter().zip(sessions).map(read).collect();
    let mut entries = Vec::with_capacity(reading.len());
    for entry in reading {
        entries.extend(entry.await.map_err(ControlError::unexpected)??);
    }
    Ok(entries)
}

/// Builds the list entry of an account. `sessions` is its session count, if known. The rest is read from the store,
/// so that listing does not load any account. `None` for a deleted account.
async fn entry(
    runtime_handle: &RuntimeHandle,
    jid: BareJid,
    sessions: Option<u64>,
) -> OperationResult<Option<UserEntry>> {
    let state = |key: &str| StoreQuery::Record { collection: collection::STATE, key: key.into() };
    let devices = StoreQuery::Records { collection: collection::CLIENTS, after: None, limit: DEVICES_MAX };
    let query_result = runtime_handle
        .read(EntityKey::User(jid.clone()), vec![state(DISABLED), state(LAST_LOGOUT_RECORD), devices])
        .await;
    let [QueryResult::Record(disabled), QueryResult::Record(last), QueryResult::Records(devices)] =
        query_result.as_slice()
    else {
        return Err(ControlError::internal(format!(
            "the store could not read {jid}; see the server's log for the reason"
        )));
    };
    let disabled = disabled.as_ref().map(|record| DisabledRecord::recover(&record.value));
    if disabled.as_ref().is_some_and(|record| record.deletion.is_some()) {
        return Ok(None);
    }
    let last = last.as_ref().and_then(|last| serde_json::from_slice::<serde_json::Value>(&last.value).ok());
    let logins = devices.iter().filter_map(|device| Some(KnownClient::from_json(&device.value)?.seen));
    let seen = logins.chain(last.and_then(|last| last.get("at")?.as_u64())).max();
    let now = AdminContext::now();
    let is_sessions_unknown = sessions.is_none();
    let sessions = sessions.unwrap_or_default();
    let seen_seconds = if sessions > 0 { Some(0) } else { seen.map(|seen| now.saturating_sub(seen) / 1_000) };
    Ok(Some(UserEntry {
        jid: jid.to_string(),
        name: None,
        sessions,
        is_sessions_unknown,
        is_disabled: disabled.is_some(),
        disabled: disabled.map(DisabledEntry::from),
        seen_seconds,
    }))
}

fn user_row(user: &UserEntry) -> Vec<String> {
    let state = if user.is_disabled { "disabled" } else { "enabled" };
    let seen = match user.seen_seconds {
        _ if user.sessions > 0 => "now".to_owned(),
        Some(seconds) => format!("{} ago", duration(seconds)),
        None => "-".to_owned(),
    };
    let sessions = if user.is_sessions_unknown { "?".to_owned() } else { user.sessions.to_string() };
    vec![user.jid.clone(), sessions, state.to_owned(), seen]
}

/// The table of these accounts. If one is suspended or banned, a last column says why each is disabled.
fn user_table(columns: &[&str], users: &[UserEntry], row: fn(&UserEntry) -> Vec<String>) -> Vec<String> {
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
        let filter = AccountFilter { text: &self.text, is_only_disabled: false };
        let members = matching_members(context, group, host, filter, after, SEARCH_RESULTS_MAX).await?;
        let is_truncated = members.len() > SEARCH_RESULTS_MAX;
        let mut accounts = Vec::new();
        for account in members.into_iter().take(SEARCH_RESULTS_MAX).map(|member| member.jid) {
            let name = context.profile_summary(&account).await?.and_then(|profile| profile.name());
            accounts.push((account, name));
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
        let mut names: BTreeMap<String, Option<String>> =
            accounts.iter().map(|(account, name)| (account.to_string(), name.clone())).collect();
        let accounts = accounts.into_iter().map(|(account, _)| account).collect();
        let mut entries = entries(&context.administration, accounts).await?;
        for entry in &mut entries {
            entry.name = names.remove(&entry.jid).flatten();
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
            row.insert(1, user.name.clone().unwrap_or_else(|| "-".to_owned()));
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
    /// Set if the account is disabled.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<DisabledEntry>,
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
    /// The account's bound sessions.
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
            return Err(ControlError::not_found(format!(
                "there is no account {jid}; `stentor user list` shows the accounts"
            )));
        };
        let sessions =
            sessions::account_sessions(context, &jid).await?.iter().map(SessionEntry::from_info).collect();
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
            disabled: disabled.map(DisabledEntry::from),
            deleted,
            keeps_restriction: context.group_memberships(&jid).await?.keeps_restriction(),
            mechanisms,
            contacts,
            offline_messages: waiting,
            sessions,
        })
    }

    fn format_output(&self, user: &UserDetails) -> Vec<String> {
        let mut lines = vec![
            format!("account:           {}", user.jid),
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
