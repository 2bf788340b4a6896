//! `stentor invitation links`: the links of the invitations that an imported list of people has created.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityKey, StoreQuery};
use stentor_entity_core::account_model::invitations::{invitation_probe, invitation_uri};
use stentor_entity_core::admin_tasks::{AdminCommand, format_timestamp};
use stentor_xmpp::BareJid;

use super::invitations::invitation_url;
use crate::cli::{CliError, CliSession, table};
use crate::inputs::DomainInput;
use crate::listing::{CursorPage, PerHostList};
use crate::operations::shared::invited_groups::{InvitedGroup, InvitedGroupRecords, group_names};
use crate::operations::shared::invited_people::{query_invitations, usable};
use crate::{
    AdminContext, AdminRole, Caller, Operation, OperationEffect, OperationMetadata, OperationResult,
    OperationTarget,
};

/// List the links of the unused invitations that came from a spreadsheet
///
/// The server does not store the links of other invitations.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListInvitationLinks {
    /// The domain [default: the first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// An invitation with its link.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitationLink {
    /// The address that the account gets.
    pub jid: String,
    /// The person's name.
    pub name: Option<String>,
    /// The groups that the account joins, in the order of the person's row.
    pub groups: Vec<InvitedGroup>,
    /// The invitation's web page. If the server has no web pages, the link that opens it in an app.
    pub link: String,
    /// When the invitation expires.
    pub ends: String,
}

impl PerHostList for ListInvitationLinks {
    type Entry = InvitationLink;

    fn probe_queries(&self) -> Vec<StoreQuery> {
        invitation_probe()
    }

    async fn read_page(
        &self,
        context: &AdminContext,
        host: &EntityKey,
        after: Option<&str>,
        limit: u32,
    ) -> OperationResult<(Vec<InvitationLink>, Option<String>)> {
        let task = AdminCommand::Invitations { contact: None, after: after.map(str::to_owned), limit };
        let mut page = query_invitations(context, host, task).await?;
        page.entries.retain(|invitation| invitation.token.is_some());
        let records = InvitedGroupRecords::read(context, host.jid(), &page.entries).await?;
        let domain = host.jid().domain();
        let mut links = Vec::new();
        for invited in &usable(context, host.jid(), page.entries).await? {
            let (Some(name), Some(token)) = (&invited.name, &invited.token) else { continue };
            let Ok(account) = BareJid::new(Some(name), domain) else { continue };
            let uri = || invitation_uri(domain, token, Some(name), None, true);
            links.push(InvitationLink {
                jid: account.to_string(),
                name: invited.full_name.clone(),
                groups: records.groups_of(invited),
                link: invitation_url(context, domain, token).unwrap_or_else(uri),
                ends: format_timestamp(invited.ends),
            });
        }
        Ok((links, page.next))
    }
}

impl Operation for ListInvitationLinks {
    // Whoever has a link can join its groups, so this needs the role that adds members to a group.
    const METADATA: OperationMetadata =
        OperationMetadata::new("invitation.links", AdminRole::Administer, OperationEffect::Discloses)
            .long_running();
    type Output = CursorPage<InvitationLink>;

    fn target(&self) -> OperationTarget {
        OperationTarget::domain_or_default(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<Self::Output> {
        let host = context.scope(self.host.as_ref(), caller)?.unwrap_or_else(|| context.first_host());
        CursorPage::read(context, &self, Some(&host), self.after.as_deref(), None).await
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |invitation: &InvitationLink| {
            let name = invitation.name.clone().unwrap_or_else(|| "-".to_owned());
            vec![group_names(&invitation.groups), name, invitation.jid.clone(), invitation.link.clone()]
        };
        let mut rows: Vec<_> = page.entries.iter().map(row).collect();
        rows.sort();
        table(&["GROUPS", "NAME", "ACCOUNT", "LINK"], &rows)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}
