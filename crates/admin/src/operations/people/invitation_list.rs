//! `stentor invitation`: lists and revokes invitations.
//!
//! A host stores the invitations that create an account. An account stores the tokens that make somebody its contact.
//! An invitation with a contact is stored in both places. If the contact belongs to another host, the invitation is
//! valid only while the contact has its token.

use std::fmt;
use std::str::FromStr;

use clap::Args;
use percent_encoding::percent_decode_str;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, StoreQuery};
use stentor_entity_core::account_model::invitations::{invitation_id, invitation_probe};
use stentor_entity_core::admin_tasks::{AdminCommand, InvitationSummary, format_timestamp};
use stentor_xmpp::BareJid;

use super::profiles;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountJid, DomainInput, text_input};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::listing::{CursorPage, PerHostList};
use crate::operations::shared::invited_groups::{InvitedGroup, InvitedGroupRecords, group_names};
use crate::operations::shared::invited_people::{self, query_invitations};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Names an invitation: `ID@DOMAIN`, or `ID:ACCOUNT` if it only makes a contact. A link is read as one of these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvitationId {
    id: String,
    /// The host, or the account that invites.
    issuer: BareJid,
}

impl InvitationId {
    fn parse(text: &str) -> Option<Self> {
        let decoded = |text| BareJid::parse(&percent_decode_str(text).decode_utf8().ok()?).ok();
        if let Some((address, query)) = text.strip_prefix("xmpp:").and_then(|uri| uri.split_once('?')) {
            let token = query.split(';').find_map(|pair| pair.strip_prefix("preauth="))?;
            let address = decoded(address)?;
            let issuer = if query.starts_with("roster") { address } else { address.to_domain() };
            return Some(Self { id: invitation_id(token), issuer });
        }
        if let Some((_, path)) = text.rsplit_once("/invite/") {
            let (host, token) = path.split(['?', '#']).next()?.trim_end_matches('/').split_once('/')?;
            return Some(Self { id: invitation_id(token), issuer: decoded(host)? });
        }
        let (id, issuer) = text.split_once([':', '@'])?;
        let is_id = id.len() == invitation_id("").len() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        let issuer = BareJid::parse(issuer).ok()?;
        is_id.then(|| Self { id: id.to_ascii_lowercase(), issuer })
    }
}

impl FromStr for InvitationId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text.trim())
            .ok_or("specify an id from `stentor invitation list`, or the invitation's link")
    }
}

impl fmt::Display for InvitationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.id, if self.issuer.local().is_some() { ':' } else { '@' }, self.issuer)
    }
}

text_input!(InvitationId, "InvitationId", "invitation", "0123456789abcdef01@example.org");

/// List the invitations that are neither used nor expired
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListInvitations {
    /// List only the invitations to this domain
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// List only the invitations issued in this account's name, including those that only add a contact
    #[arg(long)]
    pub contact: Option<AccountJid>,
    /// Also list the people from a spreadsheet whose links have expired
    #[arg(long, conflicts_with = "contact")]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub expired: bool,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
    /// The maximum number of entries per page
    #[arg(skip)]
    pub limit: Option<u16>,
}

/// An invitation in a list, without its link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitationEntry {
    /// The invitation's id, which is used to revoke it.
    pub id: String,
    /// The domain on which the invitation creates an account. `null` if it only adds a contact.
    pub host: Option<String>,
    /// The username that the invitation reserves.
    pub name: Option<String>,
    /// The account that becomes the invitee's contact.
    pub contact: Option<String>,
    /// When the invitation expires.
    pub ends: String,
    /// The name that the account gets. `null` for a role that may not see people's names.
    #[serde(default)]
    pub full_name: Option<String>,
    /// The note that was given when the invitation was created.
    #[serde(default)]
    pub note: Option<String>,
    /// The groups that the account joins.
    #[serde(default)]
    pub groups: Vec<InvitedGroup>,
    /// True if the link has expired. Omitted otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_expired: bool,
    /// True if the person is from a spreadsheet, and so can get a new link with `renew`. Omitted otherwise.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_renewable: bool,
}

fn entry(
    issuer: &EntityKey,
    InvitationSummary { id, name, contact, ends, full_name, note, token, .. }: InvitationSummary,
    groups: Vec<InvitedGroup>,
) -> InvitationEntry {
    let issuer = issuer.jid().clone();
    let host = issuer.local().is_none().then(|| issuer.to_string());
    InvitationEntry {
        id: InvitationId { id, issuer }.to_string(),
        host,
        name,
        contact,
        ends: format_timestamp(ends),
        full_name,
        note,
        groups,
        is_expired: ends <= AdminContext::now(),
        is_renewable: token.is_some(),
    }
}

impl PerHostList for ListInvitations {
    type Entry = InvitationEntry;

    fn probe_queries(&self) -> Vec<StoreQuery> {
        invitation_probe()
    }

    async fn read_page(
        &self,
        context: &AdminContext,
        host: &EntityKey,
        after: Option<&str>,
        limit: u32,
    ) -> OperationResult<(Vec<InvitationEntry>, Option<String>)> {
        let contact = self.contact.as_ref().map(AccountJid::to_string);
        let page = if self.expired && contact.is_none() {
            invited_people::read_page(context, host, after, limit).await?
        } else {
            let after = after.map(str::to_owned);
            query_invitations(context, host, AdminCommand::Invitations { contact, after, limit }).await?
        };
        let records = InvitedGroupRecords::read(context, host.jid(), &page.entries).await?;
        let mut entries = Vec::new();
        for invited in invited_people::usable(context, host.jid(), page.entries).await? {
            // A revoked invitation from another host's account stays listed only if it reserves a name, so that an
            // operator can free the name.
            if invited.name.is_none()
                && let Some(contact) = invited.contact.as_deref()
                && let Ok(contact) = BareJid::parse(contact)
                && contact.domain() != host.jid().domain()
                && context.administration.has_invitation(&contact, &invited.id).await == Some(false)
            {
                continue;
            }
            let groups = records.groups_of(&invited);
            entries.push(entry(host, invited, groups));
        }
        Ok((entries, page.next))
    }
}

impl Operation for ListInvitations {
    const METADATA: OperationMetadata =
        OperationMetadata::new("invitation.list", AdminRole::Read, OperationEffect::Reads).long_running();
    type Output = CursorPage<InvitationEntry>;

    fn target(&self) -> OperationTarget {
        let target = OperationTarget::filtered(self.host.as_deref().map(String::as_str));
        self.contact.iter().fold(target, |target, contact| target.with_domain(contact.domain()))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let of_contact = self.contact.as_ref().map(|contact| DomainInput(contact.domain().to_owned()));
        let scope = context.scope(self.host.as_ref().or(of_contact.as_ref()), caller)?;
        let mut cursor_page =
            CursorPage::read(context, &self, scope.as_deref(), self.after.as_deref(), self.limit).await?;
        if !cursor_page.has_more
            && let Some(contact) = self.contact
        {
            let (_, only_contact) = issued_by(context, &contact).await?;
            let account = EntityKey::User(contact.0);
            cursor_page
                .entries
                .extend(only_contact.into_iter().map(|invited| entry(&account, invited, Vec::new())));
        }
        if !caller.may_call(&profiles::ListProfiles::METADATA) {
            for invitation in &mut cursor_page.entries {
                invitation.full_name = None;
            }
        }
        Ok(cursor_page)
    }

    fn format_output(&self, listing: &Self::Output) -> Vec<String> {
        let or_dash = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
        let row = |invitation: &InvitationEntry| {
            vec![
                invitation.id.clone(),
                or_dash(&invitation.name),
                or_dash(&invitation.contact),
                invitation.ends.clone(),
                group_names(&invitation.groups),
                or_dash(&invitation.note),
            ]
        };
        table(
            &["ID", "NAME", "CONTACT", "ENDS", "GROUPS", "NOTE"],
            &listing.entries.iter().map(row).collect::<Vec<_>>(),
        )
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// Returns the valid invitations that a host stores in the name of `contact`.
async fn all_invitations(
    context: &AdminContext,
    host: &BareJid,
    contact: Option<String>,
) -> OperationResult<Vec<InvitationSummary>> {
    let host = EntityKey::User(host.clone());
    let mut invitations = Vec::new();
    let mut after = None;
    loop {
        let task = AdminCommand::Invitations { contact: contact.clone(), after, limit: u32::MAX };
        let page = query_invitations(context, &host, task).await?;
        invitations.extend(page.entries);
        after = page.next;
        if after.is_none() {
            return Ok(invitations);
        }
    }
}

/// Returns the invitations issued in an account's name: first those that its host stores, then the others.
async fn issued_by(
    context: &AdminContext,
    account: &BareJid,
) -> OperationResult<(Vec<InvitationSummary>, Vec<InvitationSummary>)> {
    let contact = Some(account.to_string());
    let of_host = all_invitations(context, &account.to_domain(), contact.clone()).await?;
    let task = AdminCommand::Invitations { contact, after: None, limit: u32::MAX };
    let mut own = query_invitations(context, &EntityKey::User(account.clone()), task).await?.entries;
    own.retain(|own| of_host.iter().all(|other: &InvitationSummary| other.id != own.id));
    Ok((of_host, own))
}

/// Revokes the invitations in an account's name, or only counts them.
pub(super) async fn revoke_all(
    context: &AdminContext,
    account: &BareJid,
    is_dry_run: bool,
) -> OperationResult<u64> {
    let (of_host, own) = issued_by(context, account).await?;
    let ids: Vec<String> = of_host.into_iter().chain(own).map(|invited| invited.id).collect();
    if !is_dry_run {
        for batch in ids.chunks(CONTROL_PAGE_ENTRIES_MAX) {
            for issuer in [account.clone(), account.to_domain()] {
                query_invitations(context, &EntityKey::User(issuer), AdminCommand::Revoke(batch.to_vec()))
                    .await?;
            }
        }
    }
    Ok(ids.len() as u64)
}

/// Delete an invitation, or all invitations issued on behalf of an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RevokeInvitation {
    /// The invitation's id, or its link
    #[arg(required_unless_present = "contact", conflicts_with = "contact")]
    pub id: Option<InvitationId>,
    /// Delete all invitations in the name of this account instead
    #[arg(long)]
    pub contact: Option<AccountJid>,
}

/// The result of a revocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(rename = "Revoked")]
pub struct RevokedInvitationCount {
    /// The number of invitations that were revoked.
    pub revoked: u64,
}

impl Operation for RevokeInvitation {
    const METADATA: OperationMetadata =
        OperationMetadata::new("invitation.revoke", AdminRole::Moderate, OperationEffect::Destroys);
    type Output = RevokedInvitationCount;

    fn target(&self) -> OperationTarget {
        let target =
            self.contact.as_deref().map_or_else(|| OperationTarget::filtered(None), OperationTarget::account);
        let target = target.with_subjects(self.id.iter().map(|id| &id.issuer));
        self.id
            .iter()
            .fold(target, |target, id| target.with_domain(id.issuer.domain()).detail(id.to_string()))
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<RevokedInvitationCount> {
        let named = match (self.id, self.contact) {
            (Some(named), None) => named,
            (None, Some(contact)) => {
                context.require_served(contact.domain())?;
                return Ok(RevokedInvitationCount { revoked: revoke_all(context, &contact, false).await? });
            }
            _ => return Err(ControlError::refused("specify either an invitation or a contact")),
        };
        context.require_served(named.issuer.domain())?;
        let task = AdminCommand::Revoke(vec![named.id.clone()]);
        let mut found = query_invitations(context, &EntityKey::User(named.issuer.to_domain()), task.clone())
            .await?
            .entries;
        let contact = found.first().and_then(|invited| BareJid::parse(invited.contact.as_deref()?).ok());
        if let Some(contact) = contact.or_else(|| named.issuer.local().map(|_| named.issuer.clone())) {
            found.extend(query_invitations(context, &EntityKey::User(contact), task).await?.entries);
        }
        match found.is_empty() {
            true => Err(ControlError::not_found(format!(
                "there is no invitation {named}; it may have expired, or been used or revoked"
            ))),
            false => Ok(RevokedInvitationCount { revoked: 1 }),
        }
    }

    fn format_output(&self, RevokedInvitationCount { revoked }: &RevokedInvitationCount) -> Vec<String> {
        vec![format!("revoked invitations: {revoked}")]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn links_are_read_as_ids() {
        let id = invitation_id("TOKEN");
        let check = |text: &str, expected: Option<&str>| {
            let found = text.parse::<InvitationId>().ok();
            assert_eq!(
                found.as_ref().map(ToString::to_string),
                expected.map(|end| format!("{id}{end}")),
                "{text}"
            );
            assert_eq!(found.as_ref().and_then(|found| found.to_string().parse().ok()), found);
        };
        check("xmpp:example.org?register;preauth=TOKEN", Some("@example.org"));
        check("xmpp:juliet@example.org?register;preauth=TOKEN", Some("@example.org"));
        check("xmpp:romeo%231@example.org?roster;preauth=TOKEN;ibr=y", Some(":romeo#1@example.org"));
        check(" https://example.org:5443/invite/example.org/TOKEN/?x#y", Some("@example.org"));
        for text in ["", "TOKEN", "juliet@example.org", "xmpp:example.org?register", &id].iter() {
            check(text, None);
        }
    }
}
