//! `stentor contact` and `stentor block`: an account's contact list (roster) and its block list.

use std::collections::BTreeMap;

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::contacts::{ContactRequest, DeclineRequest, IncludeRequests};
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, IqType, ns};

use crate::cli::{CliError, CliSession, table};
use crate::inputs::{AccountJid, AccountOrDomainJid, AnyJid};
use crate::operations::programs::sending::validate_text;
use crate::{
    AdminContext, AdminRole, Caller, ControlErrorKind, CursorPage, Done, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// List an account's contacts, and the contact requests that wait for its answer
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListContacts {
    /// The account's address
    pub jid: AccountJid,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A contact of an account, or somebody who has asked to become one.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ContactEntry {
    /// The contact's address.
    pub jid: String,
    /// The contact's name in the account's roster.
    pub name: Option<String>,
    /// The roster groups that the contact is in.
    pub groups: Vec<String>,
    /// `to` if the account sees the contact's presence, `from` if the contact sees the account's presence.
    #[schemars(extend("enum" = ["none", "to", "from", "both"]))]
    pub subscription: String,
    /// True if the account's request to see the contact's presence is still pending.
    pub is_pending: bool,
    /// True if the contact's request to see the account's presence waits for an answer.
    #[serde(default)]
    pub is_requesting: bool,
    /// The text of that request, truncated after 1,024 bytes. Omitted if there is none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub request_status: Option<String>,
    /// True if the entry is only a request, so that the account's roster does not have it.
    #[serde(default)]
    pub is_request_only: bool,
}

impl ContactEntry {
    /// The entry of an address that is not on the roster.
    fn unlisted(jid: String) -> Self {
        Self {
            jid,
            name: None,
            groups: Vec::new(),
            subscription: "none".to_owned(),
            is_pending: false,
            is_requesting: false,
            request_status: None,
            is_request_only: true,
        }
    }

    /// The entry of a roster item. `None` for another element.
    fn from_item(item: ElementRef<'_>) -> Option<Self> {
        Some(Self {
            name: item.attribute("name").map(str::to_owned),
            groups: item.children().map(ElementRef::text).collect(),
            subscription: item.attribute("subscription")?.to_owned(),
            is_pending: item.attribute("ask").is_some(),
            is_request_only: false,
            ..Self::unlisted(item.attribute("jid")?.to_owned())
        })
    }
}

impl Operation for ListContacts {
    const METADATA: OperationMetadata =
        OperationMetadata::new("contact.list", AdminRole::Administer, OperationEffect::Discloses);
    type Output = CursorPage<ContactEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).continued(self.after.is_some())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        let marker = IncludeRequests {}.to_element();
        let query = ElementBuilder::new("query", ns::ROSTER).child(marker.root()).build();
        let roster = context.request_as((&self.jid, None), IqType::Get, &query).await?;
        let children = || roster.iter().flat_map(Element::children);
        let contacts = children().filter_map(ContactEntry::from_item);
        let mut entries: BTreeMap<_, _> = contacts.map(|entry| (entry.jid.clone(), entry)).collect();
        for ContactRequest { jid, status } in children().filter_map(ContactRequest::from_element) {
            let entry = entries.entry(jid.clone()).or_insert_with(|| ContactEntry::unlisted(jid));
            entry.is_requesting = true;
            entry.request_status = status;
        }
        Ok(CursorPage::paginate(entries.into_values(), self.after, |contact| &contact.jid))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        let row = |contact: &ContactEntry| {
            let request = if contact.is_requesting { ", has sent a request" } else { "" };
            vec![
                contact.jid.clone(),
                format!("{}{request}", contact.subscription),
                contact.name.clone().unwrap_or_default(),
                contact.groups.join(", "),
            ]
        };
        table(
            &["CONTACT", "SUBSCRIPTION", "NAME", "GROUPS"],
            &page.entries.iter().map(row).collect::<Vec<_>>(),
        )
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// Add a contact to an account's list, or replace its name and groups
///
/// This does not share presence between them. To share presence, use `stentor user befriend`.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct AddContact {
    /// The account's address
    pub jid: AccountJid,
    /// The contact's address
    pub contact: AccountOrDomainJid,
    /// The contact's name in the account's roster
    #[arg(long)]
    pub name: Option<String>,
    /// A roster group for the contact
    #[arg(long = "group", value_name = "GROUP")]
    #[serde(default)]
    pub groups: Vec<String>,
}

impl Operation for AddContact {
    const METADATA: OperationMetadata =
        OperationMetadata::new("contact.add", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.contact.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        for text in self.name.iter().chain(&self.groups) {
            validate_text(text)?;
        }
        let mut item = item(&self.contact);
        if let Some(name) = &self.name {
            item = item.attr("name", name);
        }
        for group in &self.groups {
            item = item.open("group", ns::ROSTER).text(group).close();
        }
        change(context, &self.jid, item).await
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec![match self.contact.local() {
            Some(_) => "the contact is on the list".to_owned(),
            None => format!("the domain {} is on the list", self.contact),
        }]
    }
}

/// Remove a contact from an account's list, or decline a contact request
///
/// After a removal, they no longer see each other's presence.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RemoveContact {
    /// The account's address
    pub jid: AccountJid,
    /// The contact's address
    pub contact: AccountOrDomainJid,
    /// Only decline the contact's request, and fail if none waits. The contact stays on the list
    #[arg(long)]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub request: bool,
}

impl Operation for RemoveContact {
    const METADATA: OperationMetadata =
        OperationMetadata::new("contact.remove", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.contact.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        let decline = DeclineRequest { jid: self.contact.0.clone() };
        if self.request {
            return context.send_request(&self.jid, decline).await.and(Done::OK);
        }
        let missing =
            match change(context, &self.jid, item(&self.contact).attr("subscription", "remove")).await {
                Err(error) if error.kind == ControlErrorKind::NotFound => error,
                removal => return removal,
            };
        // The roster has no item for somebody who has only sent a request.
        match context.send_request(&self.jid, decline).await {
            Err(error) if matches!(error.kind, ControlErrorKind::NotFound | ControlErrorKind::Refused) => {
                Err(missing)
            }
            declined => declined.and(Done::OK),
        }
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec![if self.request { "the request is declined" } else { "the contact is removed" }.to_owned()]
    }
}

/// List the addresses that an account has blocked
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ListBlockedAddresses {
    /// The account's address
    pub jid: AccountJid,
    /// The `next` value of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// An address in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AddressEntry {
    /// The address.
    pub jid: String,
    /// For a room to which the account subscribes: its nickname there.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub subscribed_as: Option<String>,
}

impl AddressEntry {
    /// The page of these addresses that follows `after`.
    pub(super) fn paginate(all: impl IntoIterator<Item = String>, after: Option<String>) -> CursorPage<Self> {
        CursorPage::paginate(all.into_iter().map(|jid| Self { jid, subscribed_as: None }), after, |entry| {
            &entry.jid
        })
    }

    pub(super) fn format_page(page: &CursorPage<Self>) -> Vec<String> {
        let line = |Self { jid, subscribed_as }: &Self| match subscribed_as {
            Some(nickname) => format!("{jid} (subscribed as {nickname})"),
            None => jid.clone(),
        };
        page.entries.iter().map(line).collect()
    }
}

impl Operation for ListBlockedAddresses {
    const METADATA: OperationMetadata =
        OperationMetadata::new("block.list", AdminRole::Administer, OperationEffect::Discloses);
    type Output = CursorPage<AddressEntry>;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).continued(self.after.is_some())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<Self::Output> {
        let query = ElementBuilder::new("blocklist", ns::BLOCKING).build();
        let list = context.request_as((&self.jid, None), IqType::Get, &query).await?;
        let items = list.iter().flat_map(Element::children);
        Ok(AddressEntry::paginate(
            items.filter_map(|item| item.attribute("jid").map(str::to_owned)),
            self.after,
        ))
    }

    fn format_output(&self, page: &Self::Output) -> Vec<String> {
        AddressEntry::format_page(page)
    }

    fn run_cli(self, cli_session: &mut CliSession) -> Result<(), CliError> {
        cli_session.print_all_cursor_pages(self, |list| &mut list.after)
    }
}

/// Block an address for one account, as the user could in their app
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BlockAddress {
    /// The account's address
    pub jid: AccountJid,
    /// The address or the domain to block
    pub address: AnyJid,
}

impl Operation for BlockAddress {
    const METADATA: OperationMetadata =
        OperationMetadata::new("block.add", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.address.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        change(context, &self.jid, blocking("block", &self.address)).await
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec![match self.address.local() {
            None if self.address.is_bare() => format!("the whole domain {} is blocked", self.address),
            _ => "the address is blocked".to_owned(),
        }]
    }
}

/// Remove an address from an account's block list
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct UnblockAddress {
    /// The account's address
    pub jid: AccountJid,
    /// The blocked address or domain
    pub address: AnyJid,
}

impl Operation for UnblockAddress {
    const METADATA: OperationMetadata =
        OperationMetadata::new("block.remove", AdminRole::Administer, OperationEffect::Changes);
    type Output = Done;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.jid).detail(self.address.to_string())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult {
        change(context, &self.jid, blocking("unblock", &self.address)).await
    }

    fn format_output(&self, _: &Done) -> Vec<String> {
        vec!["the address is not blocked".to_owned()]
    }
}

fn item(contact: &AccountOrDomainJid) -> ElementBuilder {
    ElementBuilder::new("query", ns::ROSTER).open("item", ns::ROSTER).attr("jid", contact.as_str())
}

fn blocking(verb: &str, address: &AnyJid) -> ElementBuilder {
    ElementBuilder::new(verb, ns::BLOCKING).open("item", ns::BLOCKING).attr("jid", address.as_str())
}

async fn change(context: &AdminContext, account: &BareJid, payload: ElementBuilder) -> OperationResult {
    context.request_as((account, None), IqType::Set, &payload.build()).await.and(Done::OK)
}
