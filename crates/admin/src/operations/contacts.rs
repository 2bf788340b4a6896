//! `stentor contact` and `stentor block`: an account's contact list (roster) and its block list.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{BareJid, IqType, ns};

use super::sending::expect_text;
use crate::cli::{Failure, Terminal, table};
use crate::inputs::{Account, Address, Person};
use crate::{About, Answer, Caller, Context, Done, Effect, Listing, Operation, Role, Target};

/// List an account's contacts
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// The account's address
    pub jid: Account,
    /// `next` of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A contact of an account.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct ContactEntry {
    /// Its address.
    pub jid: String,
    /// The name that the account shows for it.
    pub name: Option<String>,
    /// The headings under which it stands.
    pub groups: Vec<String>,
    /// `to` if the account sees its presence, `from` if it sees the account's.
    #[schemars(extend("enum" = ["none", "to", "from", "both"]))]
    pub subscription: String,
    /// True if the account has asked to see its presence, and has no answer.
    pub is_pending: bool,
}

impl Operation for List {
    const ABOUT: About = About::new("contact.list", Role::Administer, Effect::Discloses).level(3);
    type Output = Listing<ContactEntry>;

    fn target(&self) -> Target {
        Target::account(&self.jid).continued(self.after.is_some())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        let query = ElementBuilder::new("query", ns::ROSTER).build();
        let roster = context.request_as((&self.jid, None), IqType::Get, &query).await?;
        let entry = |item: Node<'_>| {
            Some(ContactEntry {
                jid: item.attribute("jid")?.to_owned(),
                name: item.attribute("name").map(str::to_owned),
                groups: item.children().map(Node::text).collect(),
                subscription: item.attribute("subscription")?.to_owned(),
                is_pending: item.attribute("ask").is_some(),
            })
        };
        Ok(Listing::cut(roster.iter().flat_map(Element::children).filter_map(entry), self.after, |it| {
            &it.jid
        }))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let row = |it: &ContactEntry| {
            vec![
                it.jid.clone(),
                it.subscription.clone(),
                it.name.clone().unwrap_or_default(),
                it.groups.join(", "),
            ]
        };
        table(
            &["CONTACT", "SUBSCRIPTION", "NAME", "GROUPS"],
            &page.entries.iter().map(row).collect::<Vec<_>>(),
        )
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_listing(self, |list| &mut list.after)
    }
}

/// Add a contact to an account's list, or replace its name and groups
///
/// They do not see each other's presence by this. `stentor user befriend` does that.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Add {
    /// The account's address
    pub jid: Account,
    /// The contact's address
    pub contact: Person,
    /// The name that the account shows for it
    #[arg(long)]
    pub name: Option<String>,
    /// A heading under which it stands
    #[arg(long = "group", value_name = "GROUP")]
    #[serde(default)]
    pub groups: Vec<String>,
}

impl Operation for Add {
    const ABOUT: About = About::new("contact.add", Role::Administer, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid).detail(self.contact.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        self.name.iter().chain(&self.groups).try_for_each(|text| expect_text(text))?;
        let item = self.name.iter().fold(item(&self.contact), |item, name| item.attr("name", name));
        let item = self.groups.iter().fold(item, |item, it| item.open("group", ns::ROSTER).text(it).close());
        change(context, &self.jid, item).await
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the contact is on the list".to_owned()]
    }
}

/// Remove a contact from an account's list. Neither sees the other's presence any more
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Remove {
    /// The account's address
    pub jid: Account,
    /// The contact's address
    pub contact: Person,
}

impl Operation for Remove {
    const ABOUT: About = About::new("contact.remove", Role::Administer, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid).detail(self.contact.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        change(context, &self.jid, item(&self.contact).attr("subscription", "remove")).await
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the contact is removed".to_owned()]
    }
}

/// List the addresses that an account has blocked
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Blocked {
    /// The account's address
    pub jid: Account,
    /// `next` of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// An address in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct AddressEntry {
    /// The address.
    pub jid: String,
}

impl AddressEntry {
    /// The page of these addresses that follows `after`.
    pub(super) fn page(all: impl IntoIterator<Item = String>, after: Option<String>) -> Listing<Self> {
        Listing::cut(all.into_iter().map(|jid| Self { jid }), after, |it| &it.jid)
    }

    pub(super) fn lines(page: &Listing<Self>) -> Vec<String> {
        page.entries.iter().map(|entry| entry.jid.clone()).collect()
    }
}

impl Operation for Blocked {
    const ABOUT: About = About::new("block.list", Role::Administer, Effect::Discloses).level(3);
    type Output = Listing<AddressEntry>;

    fn target(&self) -> Target {
        Target::account(&self.jid).continued(self.after.is_some())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Self::Output> {
        let query = ElementBuilder::new("blocklist", ns::BLOCKING).build();
        let list = context.request_as((&self.jid, None), IqType::Get, &query).await?;
        let items = list.iter().flat_map(Element::children);
        Ok(AddressEntry::page(items.filter_map(|item| item.attribute("jid").map(str::to_owned)), self.after))
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        AddressEntry::lines(page)
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_listing(self, |list| &mut list.after)
    }
}

/// Block an address for one account, as its owner can
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Block {
    /// The account's address
    pub jid: Account,
    /// The address or the domain to block
    pub address: Address,
}

impl Operation for Block {
    const ABOUT: About = About::new("block.add", Role::Administer, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid).detail(self.address.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        change(context, &self.jid, blocking("block", &self.address)).await
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the address is blocked".to_owned()]
    }
}

/// Take an address off an account's block list
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Unblock {
    /// The account's address
    pub jid: Account,
    /// The blocked address or domain
    pub address: Address,
}

impl Operation for Unblock {
    const ABOUT: About = About::new("block.remove", Role::Administer, Effect::Changes).level(3);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid).detail(self.address.to_string())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        change(context, &self.jid, blocking("unblock", &self.address)).await
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the address is not blocked".to_owned()]
    }
}

fn item(contact: &Person) -> ElementBuilder {
    ElementBuilder::new("query", ns::ROSTER).open("item", ns::ROSTER).attr("jid", contact.as_str())
}

fn blocking(verb: &str, address: &Address) -> ElementBuilder {
    ElementBuilder::new(verb, ns::BLOCKING).open("item", ns::BLOCKING).attr("jid", address.as_str())
}

async fn change(context: &Context, account: &BareJid, payload: ElementBuilder) -> Answer {
    context.request_as((account, None), IqType::Set, &payload.build()).await.and(Done::OK)
}
