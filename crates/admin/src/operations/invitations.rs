//! `stentor invitation create`: creates an invitation (XEP-0401).

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_config::Registration;
use stentor_engine::{Command, Key, Reply};
use stentor_entities::invitation_uri as uri;
use stentor_entities::protocol::invitations::Make;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, ns};

use crate::groups::other_source;
use crate::inputs::{Account, Domain, Group};
use crate::limits::GROUPS_OF_INVITATION_MAX;
use crate::qr::qr_lines;
use crate::{About, Answer, Caller, Context, ControlError, Effect, Identity, Operation, Role, Target};

/// The default number of days for which an invitation is valid.
pub const DAYS: u16 = 7;
const DAYS_MAX: u16 = 365;

/// Invite somebody: print a link and a QR code that create an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Invite {
    /// The inviting account, which becomes the guest's first contact [default: none]
    pub contact: Option<Account>,
    /// The domain of the new account [default: that of the inviting account or the group, else the first]
    #[arg(long)]
    pub host: Option<Domain>,
    /// The name of the new account, which is reserved until then [default: the guest chooses]
    #[arg(long)]
    pub name: Option<String>,
    /// A group that the new account joins, such as sales@example.org. There may be several
    #[arg(long = "group", value_name = "GROUP")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<Group>,
    /// Days until the invitation expires
    #[arg(long, default_value_t = DAYS, value_parser = clap::value_parser!(u16).range(1..=i64::from(DAYS_MAX)))]
    #[serde(default = "days")]
    #[schemars(range(min = 1, max = DAYS_MAX))]
    pub days: u16,
}

fn days() -> u16 {
    DAYS
}

/// An invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitationDetails {
    /// The link that opens it in an app.
    pub uri: String,
    /// Its web page, from which guests get to an app. `None` if the server has no pages.
    pub url: Option<String>,
    /// Days for which it is valid.
    pub days: u16,
}

impl Operation for Invite {
    const ABOUT: About = About::new("invite", Role::Moderate, Effect::Changes).level(1);
    type Output = InvitationDetails;

    fn target(&self) -> Target {
        let target = Target::filtered(self.host.as_deref().map(String::as_str)).detail(self.name.clone());
        let target = self.groups.iter().fold(target, |target, group| target.and_domain(group.domain()));
        self.contact
            .iter()
            .fold(target, |target, contact| target.and_domain(contact.domain()).changing(contact))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<InvitationDetails> {
        if !(1..=DAYS_MAX).contains(&self.days) {
            return Err(ControlError::bad_request(format!(
                "an invitation is valid for 1 to {DAYS_MAX} days"
            )));
        }
        let Venue { host, is_open, url } = self.venue(context, caller)?;
        if let Some(contact) = &self.contact {
            // The guest who uses the link becomes that account's contact.
            if caller.identity != Identity::Account(contact.0.clone()) {
                caller.expect_administrator("an invitation in another account's name")?;
            }
            context.ask(contact, Command::Describe).await?;
        }
        let groups = self.group_ids(context, caller, &host, is_open).await?;
        let name = match &self.name {
            None => None,
            Some(name) => Some(free_name(context, caller, &host, name).await?),
        };
        let mut random = [0; 16];
        getrandom::fill(&mut random).map_err(ControlError::fault)?;
        let token = data_encoding::HEXLOWER.encode(&random);
        let ends = Context::now() + u64::from(self.days) * 24 * 3_600_000;
        let contact = self.contact.as_ref().map(|contact| contact.as_str());
        if is_open {
            let (token, name, contact) = (token.clone(), name.clone(), contact.map(Into::into));
            context.tell(&host, Make { token, ends, name, contact, groups }).await?;
        }
        if let Some(contact) = &self.contact {
            let expect = ElementBuilder::new("expect", ns::PARS)
                .attr("token", &token)
                .attr("ends", ends.to_string())
                .build();
            context.request(Key::User(contact.0.clone()), IqType::Set, &expect).await?;
        }
        Ok(InvitationDetails {
            uri: uri(host.as_str(), &token, name.as_deref(), contact, is_open),
            url: url.filter(|_| is_open).map(|url| format!("{url}/invite/{host}/{token}")),
            days: self.days,
        })
    }

    fn created(invitation: &InvitationDetails) -> Option<String> {
        stentor_net::invitation_label(invitation.uri.rsplit_once("preauth=")?.1).map(str::to_owned)
    }

    fn lines(&self, invitation: &InvitationDetails) -> Vec<String> {
        let link = invitation.url.as_ref().unwrap_or(&invitation.uri);
        let mut lines = qr_lines(link);
        lines.push(link.clone());
        lines.push(format!("valid for one account, and for {} days", invitation.days));
        lines
    }
}

/// The host to which an invitation leads.
struct Venue {
    host: BareJid,
    /// True if guests can create accounts there.
    is_open: bool,
    /// The beginning of the address of its page. `None` if there are no pages.
    url: Option<String>,
}

impl Invite {
    /// The groups as an invitation names them, with a space between them. `None` without a group.
    async fn group_ids(
        &self,
        context: &Context,
        caller: &Caller,
        host: &BareJid,
        is_open: bool,
    ) -> Answer<Option<String>> {
        if self.groups.is_empty() {
            return Ok(None);
        }
        caller.expect_role(&super::groups::Add::ABOUT)?;
        if self.groups.len() > GROUPS_OF_INVITATION_MAX {
            return Err(ControlError::refused(format!(
                "an invitation has at most {GROUPS_OF_INVITATION_MAX} groups"
            )));
        } else if !is_open {
            return Err(ControlError::refused(format!(
                "only a new account joins a group, and nobody can create one on {host}"
            )));
        }
        let mut named = Vec::new();
        for group in &self.groups {
            if group.domain() != host.as_str() {
                return Err(ControlError::refused(format!("an account of {host} cannot join {group}")));
            }
            let (id, head) = (group.local().unwrap_or_default(), context.group(group).await?.head);
            if head.is_directory {
                return Err(other_source(group, false));
            }
            named.push(match context.has_group_identities() {
                true => format!("{id}/{}", head.created.unwrap_or(0)),
                false => id.to_owned(),
            });
        }
        Ok(Some(named.join(" ")))
    }

    /// The host that is named, that of the contact or the group, that of the caller, or the first.
    fn venue(&self, context: &Context, caller: &Caller) -> Answer<Venue> {
        let (config, hosts, first) = (context.config(), context.hosts(), context.first_host());
        let of_contact = self.contact.as_ref().map(|contact| contact.domain());
        let named = self.host.as_deref().map(String::as_str);
        let of_group = self.groups.first().map(|group| group.domain());
        let wanted = named.or(of_contact).or(of_group).or(caller.domain.as_deref()).unwrap_or(&first);
        let host = hosts.domains.host(wanted).and_then(|served| config.settings_of(served.host));
        let host = host.ok_or_else(|| ControlError::not_found(format!("{wanted} is not served here")))?;
        context.expect_open(wanted)?;
        let is_open = host.registration != Registration::Off;
        if host.login.has_provider() && self.contact.is_none() {
            let message =
                format!("a provider decides who has an account at {}, so nobody can be invited", host.domain);
            return Err(ControlError::refused(message));
        }
        if !is_open && self.contact.is_none() {
            return Err(ControlError::refused(format!(
                "nobody can create accounts on {}: write registration = \"invited\" below its domain, and run \
                 `stentor reload`",
                host.domain
            )));
        }
        let url = (!config.web.listen.is_empty()).then(|| config.web.url(&host.domain));
        Ok(Venue { host: BareJid::parse(&host.domain).map_err(ControlError::fault)?, is_open, url })
    }
}

/// The prepared localpart that is reserved for a guest. Refused if an account has it.
async fn free_name(context: &Context, caller: &Caller, host: &BareJid, name: &str) -> Answer<String> {
    let account = BareJid::new(Some(name), host.domain());
    let account = account.map_err(|error| ControlError::refused(format!("{name}: {error}")))?;
    let reply = context.administration.ask(Key::User(account.clone()), Command::Describe).await;
    if matches!(reply, Some(Reply::NotFound)) && context.providers.is_reserved(&account).await? {
        caller.expect_administrator("giving out a reserved name, such as that of a removed account,")?;
    }
    match reply {
        Some(Reply::NotFound) => Ok(account.local().unwrap_or_default().to_owned()),
        Some(Reply::Account { .. }) => {
            Err(ControlError::conflict(format!("there is an account {account} already")))
        }
        _ => Err(ControlError::failed()),
    }
}
