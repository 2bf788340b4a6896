//! `stentor admin`: accounts that have a role.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::Command;

use super::tokens::limit;
use crate::administrators;
use crate::cli::{Failure, Terminal, table};
use crate::inputs::{Account, Domain};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::{About, Answer, Caller, Context, ControlError, Done, Effect, Operation, Page, Role, Target};

/// Give an account a role, or change its role
///
/// The account can then log in to the console, and finds the commands of its role in its chat app.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Grant {
    /// The account's address
    pub jid: Account,
    /// What it may do
    #[arg(long, value_enum)]
    pub role: Role,
    /// Limit it to this domain, with its rooms and nodes [default: the whole server]
    #[arg(long)]
    pub domain: Option<Domain>,
}

impl Operation for Grant {
    const ABOUT: About = About::new("admin.grant", Role::Administer, Effect::Changes);
    type Output = Done;

    fn target(&self) -> Target {
        let domain = self.domain.as_deref().map(String::as_str);
        domain
            .into_iter()
            .fold(Target::account(&self.jid), Target::and_domain)
            .detail(self.role.within(domain))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer {
        let grant = administrators::Grant::new(self.role, limit(context, caller, self.domain)?);
        if stentor_xmpp::is_guest(&self.jid) {
            return Err(ControlError::refused("a guest cannot have a role"));
        }
        context.ask(&self.jid, Command::Describe).await?;
        context.set_grant(&self.jid, Some(grant)).await.and(Done::OK)
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the account has the role".to_owned()]
    }
}

/// List the accounts that have a role
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct List {
    /// The last address of the previous page
    #[arg(skip)]
    pub after: Option<Account>,
}

/// An account that has a role.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct AdministratorEntry {
    /// Its address.
    pub jid: String,
    /// What it may do.
    pub role: Role,
    /// The domain to which it is limited.
    pub domain: Option<String>,
    /// When it got the role, in the format of RFC 3339.
    pub since: String,
}

impl Operation for List {
    const ABOUT: About = About::new("admin.list", Role::Administer, Effect::Reads);
    type Output = Page<AdministratorEntry>;

    fn target(&self) -> Target {
        Target::filtered(None)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        let (mut after, mut entries) = (self.after.map(|after| after.0), Vec::new());
        loop {
            let listed = context
                .administrators(caller.domain.as_deref(), after.as_ref(), CONTROL_PAGE_ENTRIES_MAX)
                .await?;
            for jid in &listed {
                let Some(grant) = context.grant_of(jid).await? else { continue };
                if grant.since < context.start_of(grant.domain.as_deref()).await? {
                    continue;
                }
                let since = Context::timestamp(grant.since);
                entries.push(AdministratorEntry {
                    jid: jid.to_string(),
                    role: grant.role,
                    domain: grant.domain,
                    since,
                });
            }
            let has_more = listed.len() == CONTROL_PAGE_ENTRIES_MAX;
            // The next page begins after an entry, so a page of removed accounts cannot be the answer.
            if !has_more || !entries.is_empty() {
                return Ok(Page::new(entries, has_more));
            }
            after = listed.last().cloned();
        }
    }

    fn lines(&self, page: &Self::Output) -> Vec<String> {
        let row = |it: &AdministratorEntry| {
            vec![it.jid.clone(), it.role.within(it.domain.as_deref()), it.since.clone()]
        };
        table(&["ACCOUNT", "ROLE", "SINCE"], &page.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_pages(self, |list, last| list.after = last.jid.parse().ok())
    }
}

/// Take an account's role away
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Revoke {
    /// The account's address
    pub jid: Account,
}

impl Operation for Revoke {
    const ABOUT: About = About::new("admin.revoke", Role::Administer, Effect::Changes);
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        context.set_grant(&self.jid, None).await.and(Done::OK)
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the account has no role".to_owned()]
    }
}

/// Remove an account's second factor for the console, for example after a lost phone
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reset {
    /// The account's address
    pub jid: Account,
}

impl Operation for Reset {
    const ABOUT: About = About::new("admin.reset", Role::Administer, Effect::Changes).level(3).local();
    type Output = Done;

    fn target(&self) -> Target {
        Target::account(&self.jid)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer {
        context.remove_second_factor(&self.jid).await.and(Done::OK)
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the second factor is removed".to_owned()]
    }
}
