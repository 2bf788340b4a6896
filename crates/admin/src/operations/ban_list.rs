//! `stentor user banned` and `unban`: the addresses of other servers that are refused.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_entities::Rules;
use stentor_xmpp::BareJid;

use super::users;
use crate::cli::{Failure, Terminal, table};
use crate::inputs::{Account, Domain};
use crate::limits::CONTROL_PAGE_ENTRIES_MAX;
use crate::listing::Listing;
use crate::{About, Answer, Caller, Context, ControlError, Done, Effect, Operation, Role, Target};

/// Where a person's account is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Origin {
    Local,
    /// At another server, at a component, or beyond the caller's domain.
    Remote,
}

/// Where an address is, if the caller may ban it.
pub(super) fn origin(context: &Context, caller: &Caller, jid: &BareJid) -> Answer<Origin> {
    let hosts = context.hosts();
    match (&caller.domain, hosts.get(jid.domain())) {
        _ if !hosts.serves(jid.domain()) => Ok(Origin::Remote),
        (_, None) => Err(ControlError::refused(format!(
            "{jid} is a room or a node; `stentor room show` has the address behind a nickname"
        ))),
        (Some(own), _) if own != jid.domain() => Ok(Origin::Remote),
        _ => Ok(Origin::Local),
    }
}

/// The name of the rules of one host, or of all.
pub(super) fn rules_of(scope: Option<&str>) -> &str {
    scope.unwrap_or(Rules::ALL)
}

/// End a ban. What it has removed does not come back
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Unban {
    /// The banned address, on this server or another
    pub jid: Account,
    /// The domain, if the address was banned only there
    #[arg(long)]
    pub host: Option<Domain>,
}

impl Operation for Unban {
    const ABOUT: About = About::new("user.unban", Role::Moderate, Effect::Changes);
    type Output = Done;

    fn target(&self) -> Target {
        Target::filtered(self.host.as_deref().map(String::as_str)).changing(&self.jid)
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer {
        let (scope, jid) = (context.scope(self.host.as_ref(), caller)?, self.jid);
        let hosts = context.hosts();
        let rules = hosts.domains.rules(rules_of(scope.as_deref()));
        let is_listed = rules.is_some_and(|rules| rules.banned.contains(jid.as_str()));
        if !is_listed && origin(context, caller, &jid)? == Origin::Local {
            return users::Enable { jid }.run(context, caller).await;
        }
        let unban = |rules: &mut Rules| {
            rules.banned.remove(jid.as_str());
            Ok(())
        };
        if context.keeper.change_rules(rules_of(scope.as_deref()), unban).await?.banned.contains(jid.as_str())
        {
            return Done::OK;
        }
        let place =
            scope.map_or_else(|| "for the whole server".to_owned(), |host| format!("of its own at {host}"));
        Err(ControlError::not_found(format!(
            "{jid} has no ban {place}; `stentor user banned` lists the bans"
        )))
    }

    fn lines(&self, _: &Done) -> Vec<String> {
        vec!["the ban has ended".to_owned()]
    }
}

/// List the banned addresses of other servers. Banned accounts of this server show as disabled
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Banned {
    /// List only those that are banned at this domain alone
    #[arg(long)]
    pub host: Option<Domain>,
    /// `next` of the previous page
    #[arg(skip)]
    pub after: Option<String>,
}

/// A ban in a list.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BanEntry {
    /// The banned address.
    pub jid: String,
    /// The domain at which it is banned. `None` for the whole server.
    pub host: Option<String>,
}

impl Operation for Banned {
    const ABOUT: About = About::new("user.banned", Role::Read, Effect::Reads).level(1);
    type Output = Listing<BanEntry>;

    fn target(&self) -> Target {
        Target::filtered(self.host.as_deref().map(String::as_str))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Self::Output> {
        let (scope, hosts) = (context.scope(self.host.as_ref(), caller)?, context.hosts());
        let after = self.after.as_deref().and_then(|after| after.split_once(' ')).unwrap_or_default();
        let is_meant =
            |rules: &&Rules| *rules.host >= *after.0 && scope.as_ref().is_none_or(|it| *it == rules.host);
        let all = hosts.domains.all_rules().filter(is_meant);
        let all = all.flat_map(|rules| rules.banned.iter().map(|jid| (rules.host.as_str(), jid.as_str())));
        let page: Vec<_> = all.filter(|ban| *ban > after).take(CONTROL_PAGE_ENTRIES_MAX).collect();
        let next = page.get(CONTROL_PAGE_ENTRIES_MAX - 1).map(|(host, jid)| format!("{host} {jid}"));
        let entry = |(host, jid): (&str, &str)| BanEntry {
            jid: jid.to_owned(),
            host: (host != Rules::ALL).then(|| host.to_owned()),
        };
        Ok(Listing::of(page.into_iter().map(entry).collect(), next))
    }

    fn lines(&self, listing: &Self::Output) -> Vec<String> {
        let row = |ban: &BanEntry| {
            vec![ban.jid.clone(), ban.host.clone().unwrap_or_else(|| "all domains".to_owned())]
        };
        table(&["ADDRESS", "BANNED AT"], &listing.entries.iter().map(row).collect::<Vec<_>>())
    }

    fn command(self, terminal: &mut Terminal) -> Result<(), Failure> {
        terminal.show_listing(self, |list| &mut list.after)
    }
}
