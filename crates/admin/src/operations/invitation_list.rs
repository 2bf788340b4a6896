//! `stentor invitation`: lists and revokes invitations.
//!
//! A host has the invitations that create an account. An account has the tokens that make somebody its contact. An
//! invitation with a contact is in both places.

use std::fmt;
use std::str::FromStr;

use clap::Args;
use percent_encoding::percent_decode_str;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{Key, Query};
use stentor_entities::chores::{Invitations, Invited, Order, invitation_id, invitation_probe, timestamp};
use stentor_xmpp::BareJid;

use crate::cli::{Failure, Terminal, table};
use crate::inputs::{Account, Domain, text_input};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::listing::{HostList, Listing};
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

/// Names an invitation: `ID@DOMAIN`, or `ID:ACCOUNT` if it only makes a contact. A link is read as one of these.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InvitationId {
    id: String,
    /// The host, or the account that invites.
    keeper: BareJid,
}

impl InvitationId {
    fn parse(text: &str) -> Option<Self> {
        let decoded = |text| BareJid::parse(&percent_decode_str(text).decode_utf8().ok()?).ok();
        if let Some((address, query)) = text.strip_prefix("xmpp:").and_then(|uri| uri.split_once('?')) {
            let token = query.split(';').find_map(|pair| pair.strip_prefix("preauth="))?;
            let address = decoded(address)?;
            let keeper = if query.starts_with("roster") { address } else { address.to_domain() };
            return Some(Self { id: invitation_id(token), keeper });
        }
        if let Some((_, path)) = text.rsplit_once("/invite/") {
            let (host, token) = path.split(['?', '#']).next()?.trim_end_matches('/').split_once('/')?;
            return Some(Self { id: invitation_id(token), keeper: decoded(host)? });
        }
        let (id, keeper) = text.split_once([':', '@'])?;
        let is_id = id.len() == invitation_id("").len() && id.bytes().all(|byte| byte.is_ascii_hexdigit());
        Some(Self { id: id.to_ascii_lowercase(), keeper: BareJid::parse(keeper).ok().filter(|_| is_id)? })
    }
}

impl FromStr for InvitationId {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text.trim())
            .ok_or("write an id as `stentor invitation list` shows it, or the invitation's link")
    }
}

impl fmt::Display for InvitationId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}{}{}", self.id, if self.keeper.local().is_some() { ':' } else { '@' }, self.keeper)
    }
}

text_input!(InvitationId, "invitation", "0123456789abcdef01@example.org");

/// List the invitations that are neither used nor expired
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// List only those to this domain
    #[arg(long)]
    pub host: Option<Domain>,
    /// List only those in the name of this account, also the ones that only make a contact
    #[arg(long)]
    pub contact: Option<Account>,
    /// `next` of the previous page
    #[arg(skip)]
    pub after: Option<String>,
    /// The most entries of a page
    #[arg(skip)]
    pub limit: Option<u16>,
}

/// An invitation in a list. Its link cannot be shown, since the server does not keep it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitationEntry {
    /// The id that revokes it.
    pub id: String,
    /// The domain at which it creates an account. `None` if it only makes a contact.
    pub host: Option<String>,
    /// The name that it reserves.
    pub name: Option<String>,
    /// The account that becomes the guest's contact.
    pub contact: Option<String>,
    /// When it expires.
    pub ends: String,
}

fn entry(keeper: &Key, Invited { id, name, contact, ends }: Invited) -> InvitationEntry {
    let keeper = keeper.jid().clone();
    let host = keeper.local().is_none().then(|| keeper.to_string());
    InvitationEntry {
        id: InvitationId { id, keeper }.to_string(),
        host,
        name,
        contact,
        ends: timestamp(ends),
    }
}

async fn ask(context: &Context, keeper: &Key, order: Order) -> Answer<Invitations> {
    Ok(context.order(keeper, order).await?.unwrap_or_default())
}

impl HostList for List {
    type Entry = InvitationEntry;

    fn probe(&self) -> Vec<Query> {
        invitation_probe()
    }

    async fn page(
        &self,
        context: &Context,
        host: &Key,
        after: Option<&str>,
        limit: u32,
    ) -> Answer<(Vec<InvitationEntry>, Option<String>)> {
        let (contact, after) = (self.contact.as_ref().map(Account::to_string), after.map(str::to_owned));
        let page = ask(context, host, Order::Invitations { contact, after, limit }).await?;
        Ok((page.entries.into_iter().map(|invited| entry(host, invited)).collect(), page.next))
    }
}

impl Operation for List {
    const ABOUT: About = About::new("invitation.list", Role::Read, Effect::Reads).long();
    type Output = Listing<InvitationEntry>;

    fn target(&self) -> Target {
        let target = Target::filtered(self.host.as_deref().map(String::as_str));
        self.contact.iter().fold(target, |target, contact| target.and_domain(contact.domain()))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        let of_contact = self.contact.as_ref().map(|contact| Domain(contact.domain().to_owned()));
        let scope = context.scope(self.host.as_ref().or(of_contact.as_ref()), caller)?;
        let mut listing =
            Listing::read(context, &self, scope.as_deref(), self.after.as_deref(), self.limit).await?;
        if let Some(contact) = self.contact.filter(|_| !listing.has_more) {
            let (_, only_contact) = in_name_of(context, &contact).await?;
            let account = Key::User(contact.0);
            listing.entries.extend(only_contact.into_iter().map(|invited| entry(&account, invited)));
        }
        Ok(listing)
    }

    fn lines(&self, listing: &Self::Output) -> Vec<String> {
        let or_dash = |text: &Option<String>| text.clone().unwrap_or_else(|| "-".to_owned());
        let row = |it: &InvitationEntry| {
            vec![it.id.clone(), or_dash(&it.name), or_dash(&it.contact), it.ends.clone()]
        };
        table(&["ID", "NAME", "CONTACT", "ENDS"], &listing.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_listing(self, |list| &mut list.after)
    }
}

/// The invitations in an account's name: those that its host has, and the others.
async fn in_name_of(context: &Context, account: &BareJid) -> Answer<(Vec<Invited>, Vec<Invited>)> {
    let order = |after| Order::Invitations { contact: Some(account.to_string()), after, limit: u32::MAX };
    let (host, mut of_host, mut after) = (Key::User(account.to_domain()), Vec::new(), None);
    loop {
        let page = ask(context, &host, order(after)).await?;
        of_host.extend(page.entries);
        after = page.next;
        if after.is_none() {
            break;
        }
    }
    let mut own = ask(context, &Key::User(account.clone()), order(None)).await?.entries;
    own.retain(|own| of_host.iter().all(|other: &Invited| other.id != own.id));
    Ok((of_host, own))
}

/// Revokes the invitations in an account's name, or only counts them.
pub(super) async fn revoke_all(context: &Context, account: &BareJid, is_dry: bool) -> Answer<u64> {
    let (of_host, own) = in_name_of(context, account).await?;
    let ids: Vec<String> = of_host.into_iter().chain(own).map(|invited| invited.id).collect();
    for portion in ids.chunks(CONTROL_PAGE_ENTRIES_MAX).filter(|_| !is_dry) {
        for keeper in [account.clone(), account.to_domain()] {
            ask(context, &Key::User(keeper), Order::Revoke(portion.to_vec())).await?;
        }
    }
    Ok(ids.len() as u64)
}

/// Delete an invitation, or all in the name of an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Revoke {
    /// The invitation's id, or its link
    #[arg(required_unless_present = "contact", conflicts_with = "contact")]
    pub id: Option<InvitationId>,
    /// Delete all invitations in the name of this account instead
    #[arg(long)]
    pub contact: Option<Account>,
}

/// The result of a revocation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Revoked {
    /// The number of invitations that have ended.
    pub revoked: u64,
}

impl Operation for Revoke {
    const ABOUT: About = About::new("invitation.revoke", Role::Moderate, Effect::Destroys);
    type Output = Revoked;

    fn target(&self) -> Target {
        let target = self.contact.as_deref().map_or_else(|| Target::filtered(None), Target::account);
        let target = target.also_changing(self.id.iter().map(|id| &id.keeper));
        self.id.iter().fold(target, |target, id| target.and_domain(id.keeper.domain()).detail(id.to_string()))
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Revoked> {
        let named = match (self.id, self.contact) {
            (Some(named), None) => named,
            (None, Some(contact)) => {
                context.expect_served(contact.domain())?;
                return Ok(Revoked { revoked: revoke_all(context, &contact, false).await? });
            }
            _ => return Err(ControlError::refused("name either an invitation or a contact")),
        };
        context.expect_served(named.keeper.domain())?;
        let order = Order::Revoke(vec![named.id.clone()]);
        let mut found = ask(context, &Key::User(named.keeper.to_domain()), order.clone()).await?.entries;
        let contact = found.first().and_then(|invited| BareJid::parse(invited.contact.as_deref()?).ok());
        if let Some(contact) = contact.or_else(|| named.keeper.local().map(|_| named.keeper.clone())) {
            found.extend(ask(context, &Key::User(contact), order).await?.entries);
        }
        match found.is_empty() {
            true => Err(ControlError::not_found(format!("there is no invitation {named}, or not any more"))),
            false => Ok(Revoked { revoked: 1 }),
        }
    }

    fn lines(&self, Revoked { revoked }: &Revoked) -> Vec<String> {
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
        ["", "TOKEN", "juliet@example.org", "xmpp:example.org?register", &id]
            .iter()
            .for_each(|text| check(text, None));
    }
}
