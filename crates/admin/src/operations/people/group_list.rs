//! `stentor group list`, `search` and `show`.

use clap::Args;
use futures_util::future::try_join_all;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::groups::{CONTACTS_MAX, GroupMemberRecord, GroupRecord};
use stentor_xmpp::BareJid;

use super::person_names::NameTable;
use super::user_list::DisabledEntry;
use crate::cli::{CliError, CliSession, plural, table};
use crate::inputs::{DisableCause, DomainInput, GroupJid};
use crate::limits::{CONTROL_PAGE_ENTRIES_MAX, SEARCH_CHARS_MAX, SEARCH_RESULTS_MAX};
use crate::operations::shared::invited_groups::GroupInvitations;
use crate::operations::shared::invited_people::{self, InvitedPerson};
use crate::range::AddressRange;
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget, ResultPage,
};

/// List the groups of a domain
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListGroups {
    /// The domain [default: the caller's domain, otherwise the first domain]
    #[arg(long, help = "The domain [default: the first domain]")]
    pub host: Option<DomainInput>,
    /// List only the ids that begin with this text
    #[arg(long, value_name = "TEXT")]
    pub prefix: Option<String>,
    /// The maximum number of entries per page, up to 500
    #[arg(skip)]
    pub limit: Option<u16>,
    /// The last group of the previous page
    #[arg(skip)]
    pub after: Option<GroupJid>,
    /// Also count the people who are only invited. That reads all invitations. The text output always has them
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invited: bool,
}

/// A group in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupEntry {
    /// The group's id and domain.
    pub group: String,
    /// The group's display name.
    pub name: String,
    /// The number of the group's members.
    pub size: usize,
    /// With `invited`: the number of unused invitations that lead into the group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub invited_count: Option<usize>,
    /// False if the group is too large for its members to be added to each other's contact lists.
    pub has_contacts: bool,
    /// The address of the group's room.
    pub room: Option<String>,
    /// True if the group is managed by the LDAP directory.
    pub is_directory: bool,
    /// True while the directory lacks the group. It then only restricts its members. Omitted if false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_dormant: bool,
    /// True if the members reach only the people and rooms of their own groups.
    #[serde(default)]
    pub is_restricted: bool,
    /// True if each account of the domain is a member, also one that is created later.
    #[serde(default)]
    pub has_everybody: bool,
}

impl GroupEntry {
    fn new(
        context: &AdminContext,
        group: &BareJid,
        group_record: &GroupRecord,
        invitations: Option<&GroupInvitations>,
    ) -> Self {
        let id = group.local().unwrap_or_default();
        Self {
            group: group.to_string(),
            name: group_record.name.clone(),
            size: group_record.listed_size(),
            invited_count: invitations.map(|invitations| invitations.count_for(id, group_record)),
            has_contacts: group_record.has_contacts(),
            room: if group_record.has_room {
                context.room_of_group(group).map(|room| room.to_string())
            } else {
                None
            },
            is_directory: group_record.is_directory,
            is_dormant: group_record.is_dormant,
            is_restricted: group_record.is_restricted,
            has_everybody: group_record.has_everybody,
        }
    }

    /// The words that follow the number of members, if people are invited.
    pub fn invited_remark(&self) -> Option<String> {
        self.invited_count.filter(|count| *count > 0).map(|count| format!("and {count} invited"))
    }

    /// The number of members, with that of the invited people.
    fn size_text(&self) -> String {
        self.invited_remark()
            .map_or_else(|| self.size.to_string(), |remark| format!("{} {remark}", self.size))
    }

    /// True if administrators choose the members, and not a directory or the rule that everybody is one.
    pub fn has_chosen_members(&self) -> bool {
        !self.is_directory && !self.has_everybody
    }

    /// The group's source, as lists show it.
    pub fn source(&self) -> &'static str {
        if self.is_dormant {
            "the directory (dormant)"
        } else if self.is_directory {
            "the directory"
        } else {
            "administrators"
        }
    }
}

/// The invitations to a host, if the input asks for them.
async fn invitations(
    context: &AdminContext,
    host: &str,
    is_wanted: bool,
) -> OperationResult<Option<GroupInvitations>> {
    if is_wanted { GroupInvitations::read(context, host).await.map(Some) } else { Ok(None) }
}

/// The first `limit` of these groups of a host.
fn page_of(
    context: &AdminContext,
    host: &str,
    found: &[(String, GroupRecord)],
    limit: usize,
    invitations: Option<&GroupInvitations>,
) -> ResultPage<GroupEntry> {
    let entry = |(id, group_record): &(String, GroupRecord)| {
        Some(GroupEntry::new(context, &BareJid::new(Some(id), host).ok()?, group_record, invitations))
    };
    ResultPage::new(found.iter().take(limit).filter_map(entry).collect(), found.len() > limit)
}

fn format_page(page: &ResultPage<GroupEntry>) -> Vec<String> {
    let row = |entry: &GroupEntry| {
        let room = entry.room.as_deref().unwrap_or("-");
        [&entry.group, &entry.name, &entry.size_text(), room, entry.source()].map(str::to_owned).to_vec()
    };
    table(&["GROUP", "NAME", "MEMBERS", "ROOM", "KEPT BY"], &page.entries.iter().map(row).collect::<Vec<_>>())
}

impl Operation for ListGroups {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.list", AdminRole::Read, OperationEffect::Reads);
    type Output = ResultPage<GroupEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        let after = self.after.and_then(|after| after.local().map(str::to_owned));
        let range = AddressRange::new(self.prefix, after, self.limit)?;
        let mut found = context.groups(&host, range.after.as_deref(), range.limit + 1).await?;
        found.retain(|(id, _)| range.contains(id));
        let invitations = invitations(context, &host, self.invited).await?;
        Ok(page_of(context, &host, &found, range.limit, invitations.as_ref()))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        format_page(page)
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        self.invited |= !cli_session.output.is_json;
        cli_session.print_all_pages(self, |list, last| list.after = last.group.parse().ok())
    }
}

/// Find groups by any part of their name or id
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SearchGroups {
    /// The text to look for, such as 5a
    pub text: String,
    /// The domain [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// Also count the people who are only invited. That reads all invitations. The text output always has them
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invited: bool,
}

impl Operation for SearchGroups {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.search", AdminRole::Read, OperationEffect::Reads);
    type Output = ResultPage<GroupEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        if self.text.chars().count() > SEARCH_CHARS_MAX {
            return Err(ControlError::bad_request(format!(
                "the search text must be at most {SEARCH_CHARS_MAX} characters long"
            )));
        }
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        let found = context.search_groups(&host, &self.text).await?;
        let invitations = invitations(context, &host, self.invited).await?;
        Ok(page_of(context, &host, &found, SEARCH_RESULTS_MAX, invitations.as_ref()))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let mut lines = format_page(page);
        if page.has_more {
            lines.push("further groups match; search for a longer text".to_owned());
        }
        lines
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        invited_people::call_and_print(cli_session, self, |search| &mut search.invited)
    }
}

/// Show one group, with its members
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ShowGroup {
    /// The group's id and domain, such as sales@example.org
    pub group: GroupJid,
    /// Also list the people who are only invited to it. That reads all invitations. The text output always has them
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub invited: bool,
}

/// One group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupDetails {
    /// The fields that `group list` returns for the group.
    #[serde(flatten)]
    pub entry: GroupEntry,
    /// The group's members.
    pub members: Vec<GroupMember>,
    /// With `invited`: the people who join the group with their accounts. They do not count as members yet.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub invited: Vec<InvitedPerson>,
    /// The number of accounts with pending changes. Zero once all changes are applied.
    pub pending: usize,
    /// The reasons for which a restriction that concerns the group does less than it seems to.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub warnings: Vec<String>,
}

/// A member of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct GroupMember {
    /// The account's address.
    pub jid: String,
    /// The name that the other members see.
    pub name: Option<String>,
    /// The number of other members that are missing from the account's contact list, because the list is
    /// full.
    pub missing: usize,
    /// True if the account is disabled.
    #[serde(default)]
    pub is_disabled: bool,
    /// Why the account is disabled. Omitted if it is not.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disabled: Option<DisabledEntry>,
}

impl GroupMember {
    /// Completes a member's record from the store, so that no account is loaded.
    async fn read(
        context: &AdminContext,
        domain: &str,
        local: &str,
        record: &GroupMemberRecord,
    ) -> OperationResult<Self> {
        let jid = BareJid::new(Some(local), domain).map_err(ControlError::unexpected)?;
        let disabled = context.disabled_record(&jid).await?.map(DisabledEntry::from);
        Ok(Self {
            jid: jid.to_string(),
            name: record.name.clone(),
            missing: record.missing,
            is_disabled: disabled.is_some(),
            disabled,
        })
    }
}

impl Operation for ShowGroup {
    const METADATA: OperationMetadata =
        OperationMetadata::new("group.show", AdminRole::Read, OperationEffect::Reads);
    type Output = GroupDetails;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain(self.group.domain())
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<GroupDetails> {
        let stored = context.group(&self.group).await?;
        let records: Vec<_> = stored.listed_members().collect();
        let mut members = Vec::new();
        for batch in records.chunks(CONTROL_PAGE_ENTRIES_MAX) {
            let mut reads = Vec::new();
            for (local, record) in batch {
                reads.push(GroupMember::read(context, self.group.domain(), local, record));
            }
            members.extend(try_join_all(reads).await?);
        }
        let invitations = invitations(context, self.group.domain(), self.invited).await?;
        let entry = GroupEntry::new(context, &self.group, &stored.head, invitations.as_ref());
        let mut warnings = Vec::new();
        if stored.head.excluded > 0 {
            warnings
                .push(format!("the group leaves out {}", plural(stored.head.excluded, "restricted account")));
        }
        let invited = if self.invited {
            invited_people::in_group(context, caller, &self.group).await?
        } else {
            Vec::new()
        };
        Ok(GroupDetails { entry, members, invited, pending: stored.pending().count(), warnings })
    }

    fn format_output(&self, details: &GroupDetails) -> Vec<String> {
        details.lines(&NameTable::default())
    }

    fn run_cli(mut self, cli_session: &mut CliSession) -> Result<(), CliError> {
        self.invited |= !cli_session.output.is_json;
        let details = cli_session.call(&self)?;
        let names = NameTable::fetch(cli_session, details.members.iter().map(|member| member.jid.as_str()))?;
        cli_session.output.print(&details, |details| details.lines(&names))
    }
}

impl GroupDetails {
    fn lines(&self, names: &NameTable) -> Vec<String> {
        let Self { entry, members, invited, pending, warnings } = self;
        let mut lines = vec![
            format!("group: {}", entry.group),
            format!("name: {}", entry.name),
            format!("room: {}", entry.room.as_deref().unwrap_or("none")),
            format!("managed by: {}", entry.source()),
        ];
        if entry.has_everybody {
            lines.push("everybody: new accounts join it".to_owned());
        }
        if entry.is_restricted {
            lines.push("restricted: its members reach only their own groups".to_owned());
        }
        lines.extend(warnings.iter().map(|warning| format!("warning: {warning}")));
        if !entry.has_contacts {
            lines
                .push(format!("contact lists: none, because the group has more than {CONTACTS_MAX} members"));
        }
        lines.extend(
            (*pending > 0).then(|| format!("changes are pending for {}", plural(pending, "account"))),
        );
        lines.push(format!("members: {}", entry.size_text()));
        lines.extend(members.iter().map(|GroupMember { jid, name, missing, is_disabled, disabled }| {
            let name = name.as_ref().map(|name| format!(" as {name}")).unwrap_or_default();
            let state = match disabled.as_ref().and_then(|disabled| disabled.cause) {
                Some(cause) if cause > DisableCause::Left => format!(" (disabled), {cause}"),
                _ if *is_disabled => " (disabled)".to_owned(),
                _ => String::new(),
            };
            let person = names.suffix(jid);
            match missing {
                0 => format!("  {jid}{name}{state}{person}"),
                _ => format!(
                    "  {jid}{name}{state}{person}: the contact list is full, and lacks {}",
                    plural(missing, "member")
                ),
            }
        }));
        lines.extend(invited_people::lines(invited));
        lines
    }
}
