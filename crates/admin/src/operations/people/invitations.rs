//! `stentor invitation create`: creates an invitation (XEP-0401).

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_config::RegistrationPolicy;
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_entity_core::account_model::invitations::{StoredInvitation, invitation_id, invitation_uri};
use stentor_entity_core::admin_tasks::InvitationSummary;
use stentor_entity_core::protocol::invitations::{CreateInvitation, RedeemInvitation};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, ns};

use crate::cli::plural;
use crate::groups::source_conflict_error;
use crate::inputs::{AccountJid, DomainInput, GroupJid};
use crate::limits::{INVITATION_GROUPS_MAX, INVITATION_NOTE_CHARS_MAX};
use crate::operations::shared::invited_groups::group_reference;
use crate::operations::shared::invited_people;
use crate::qr::qr_lines;
use crate::{
    AdminContext, AdminRole, Caller, CallerIdentity, ControlError, Operation, OperationEffect,
    OperationMetadata, OperationResult, OperationTarget,
};

/// The default number of days for which an invitation is valid.
pub const DEFAULT_DAYS: u16 = 7;
/// The most days for which an invitation is valid.
pub const DAYS_MAX: u16 = 365;

/// Create an invitation: a link and a QR code with which somebody can register an account
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct InvitePerson {
    /// The inviting account, which becomes the invitee's first contact [default: none]
    pub contact: Option<AccountJid>,
    /// The domain of the new account [default: the domain of the inviting account or the group, otherwise the
    /// first domain]
    #[arg(long)]
    pub host: Option<DomainInput>,
    /// The username of the new account, which is reserved while the invitation is valid [default: the invitee
    /// chooses]
    #[arg(long)]
    pub name: Option<String>,
    /// A group that the new account joins, such as sales@example.org. You can specify several
    #[arg(long = "group", value_name = "GROUP")]
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub groups: Vec<GroupJid>,
    /// Days until the invitation expires
    #[arg(long, default_value_t = DEFAULT_DAYS, value_parser = clap::value_parser!(u16).range(1..=i64::from(DAYS_MAX)))]
    #[serde(default = "days")]
    #[schemars(range(min = 1, max = DAYS_MAX))]
    pub days: u16,
    /// A note for the list of invitations, such as who it is for. The invitee does not see it
    #[arg(long, value_name = "TEXT")]
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub note: Option<String>,
    /// Give the invited person with this username, who is from a spreadsheet, a new link. They keep their name and groups,
    /// and the old link stops working
    #[arg(long, requires = "name", conflicts_with_all = ["contact", "groups", "note"])]
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub renew: bool,
}

fn days() -> u16 {
    DEFAULT_DAYS
}

/// An invitation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct InvitationDetails {
    /// The link that opens the invitation in an app.
    pub uri: String,
    /// The invitation's web page, which guides the invitee to an app. `null` if the server has no web pages.
    pub url: Option<String>,
    /// Days until the link expires.
    pub days: u16,
}

impl Operation for InvitePerson {
    const METADATA: OperationMetadata =
        OperationMetadata::new("invite", AdminRole::Moderate, OperationEffect::Changes);
    type Output = InvitationDetails;

    fn target(&self) -> OperationTarget {
        let target = OperationTarget::domain_or_default(self.host.as_deref().map(String::as_str))
            .detail(self.name.clone());
        let target = self.groups.iter().fold(target, |target, group| target.with_domain(group.domain()));
        self.contact
            .iter()
            .fold(target, |target, contact| target.with_domain(contact.domain()).with_subject(contact))
    }

    fn validate(&self) -> OperationResult<()> {
        let note = self.note.as_deref().unwrap_or_default();
        let is_unfit =
            |character: char| character.is_control() || matches!(character, '\u{fffe}' | '\u{ffff}');
        if note.chars().count() > INVITATION_NOTE_CHARS_MAX || note.contains(is_unfit) {
            return Err(ControlError::bad_request(format!(
                "the note must be one line of at most {INVITATION_NOTE_CHARS_MAX} characters"
            )));
        }
        let has_details = self.contact.is_some() || !self.groups.is_empty() || self.note.is_some();
        if self.renew && (self.name.is_none() || has_details) {
            return Err(ControlError::bad_request(
                "to renew an invitation, specify only its username, its domain and the days",
            ));
        }
        check_days(self.days)
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<InvitationDetails> {
        let InvitationHost { host, is_open, refuses_lookalikes } = self.invitation_host(context, caller)?;
        let note = self.note.clone().filter(|note| !note.trim().is_empty());
        if note.is_some() && !is_open {
            return Err(ControlError::refused(format!(
                "only an invitation that creates an account can have a note, and registration is closed on {host}"
            )));
        }
        if let Some(contact) = &self.contact {
            // The guest who uses the link becomes that account's contact.
            if caller.identity != CallerIdentity::Account(contact.0.clone()) {
                caller.require_administrator("an invitation in another account's name")?;
            }
            context.send_command(contact, EntityCommand::Describe).await?;
        }
        let mut groups = self.group_ids(context, caller, &host, is_open).await?;
        let (name, skeleton) = match &self.name {
            None => (None, None),
            Some(name) => {
                let name = check_name_available(context, caller, &host, name).await?;
                let account = check_name_registrable(context, &host, &name, refuses_lookalikes).await?;
                (Some(name), Some(context.administration.invitation_skeleton(&account)))
            }
        };
        let mut renewed = listed_person(context, &host, name.as_deref()).await?;
        if self.renew {
            // Whoever has the link can join its groups.
            caller.require_role(&super::groups::AddGroupMembers::METADATA)?;
            let earlier = renewed.as_ref().ok_or_else(|| {
                ControlError::not_found(format!(
                    "no spreadsheet has invited {}@{host}, so there is nothing to renew; create a new invitation",
                    name.as_deref().unwrap_or_default()
                ))
            })?;
            groups.clone_from(&earlier.groups);
        } else {
            // A valid link reserves the name. An expired one is replaced, so that the person has one entry.
            renewed = renewed.filter(|earlier| earlier.ends <= AdminContext::now());
        }
        let token = new_token()?;
        let ends = expiry(self.days);
        let contact = self.contact.as_ref().map(|contact| contact.as_str());
        if is_open {
            let invitation = CreateInvitation {
                token: token.clone(),
                ends,
                name: name.clone(),
                contact: contact.map(Into::into),
                groups,
                skeleton,
                full_name: renewed.as_ref().and_then(|earlier| earlier.full_name.clone()),
                note,
                keeps_token: renewed.is_some(),
                replaces: renewed.map(|earlier| earlier.id),
            };
            context.send_request(&host, invitation).await?;
        }
        if let Some(contact) = &self.contact {
            let expect = ElementBuilder::new("expect", ns::PARS)
                .attr("token", &token)
                .attr("ends", ends.to_string())
                .build();
            context.send_iq(EntityKey::User(contact.0.clone()), IqType::Set, &expect).await?;
            // An account at its limit has not stored the token, and another host would refuse the link.
            let is_for_other_host = is_open && contact.domain() != host.domain();
            let id = invitation_id(&token);
            let no_response = || ControlError::internal(format!("{contact} does not respond"));
            if is_for_other_host
                && !context.administration.has_invitation(&contact.0, &id).await.ok_or_else(no_response)?
            {
                context.send_request(&host, RedeemInvitation { token }).await?;
                return Err(ControlError::refused(format!(
                    "{contact} has too many open invitations to invite somebody to {host}; delete some of \
                     them, or invite without a contact"
                )));
            }
        }
        Ok(InvitationDetails {
            uri: invitation_uri(host.as_str(), &token, name.as_deref(), contact, is_open),
            url: if is_open { invitation_url(context, host.as_str(), &token) } else { None },
            days: self.days,
        })
    }

    fn created_name(invitation: &InvitationDetails) -> Option<String> {
        stentor_net::invitation_label(invitation.uri.rsplit_once("preauth=")?.1).map(str::to_owned)
    }

    fn format_output(&self, invitation: &InvitationDetails) -> Vec<String> {
        let link = invitation.url.as_ref().unwrap_or(&invitation.uri);
        let mut lines = qr_lines(link);
        lines.push(link.clone());
        lines.push(format!("valid for one account, and for {}", plural(invitation.days, "day")));
        lines
    }
}

/// The invitation of the person from a spreadsheet who has this username.
async fn listed_person(
    context: &AdminContext,
    host: &BareJid,
    name: Option<&str>,
) -> OperationResult<Option<InvitationSummary>> {
    if name.is_none() {
        return Ok(None);
    }
    let jid = BareJid::new(name, host.domain()).map_err(ControlError::bad_request)?;
    let invitations = invited_people::invitations_for(context, &jid).await?;
    let listed = invitations.iter().find(|invitation| invitation.is_of_listed_person());
    Ok(listed.map(StoredInvitation::summary))
}

/// Refuses a number of days for which no invitation can be valid.
pub(super) fn check_days(days: u16) -> OperationResult<()> {
    if !(1..=DAYS_MAX).contains(&days) {
        return Err(ControlError::bad_request(format!(
            "an invitation must be valid for 1 to {DAYS_MAX} days"
        )));
    }
    Ok(())
}

/// The end of a new invitation that is valid for this many days, in milliseconds since 1970 UTC.
pub(super) fn expiry(days: u16) -> u64 {
    AdminContext::now() + u64::from(days) * 24 * 3_600_000
}

/// The secret of a new invitation.
pub(super) fn new_token() -> OperationResult<String> {
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(ControlError::unexpected)?;
    Ok(data_encoding::HEXLOWER.encode(&random))
}

/// The web page of an invitation. `None` if the server has no web pages.
pub(super) fn invitation_url(context: &AdminContext, host: &str, token: &str) -> Option<String> {
    let web = &context.config().web;
    (!web.listen.is_empty()).then(|| format!("{}/invite/{host}/{token}", web.url(host)))
}

/// The host to which an invitation leads.
struct InvitationHost {
    host: BareJid,
    /// True if guests can create accounts there.
    is_open: bool,
    /// True if nobody can register a name that looks like that of an account.
    refuses_lookalikes: bool,
}

impl InvitePerson {
    /// Returns the group ids as an invitation stores them, separated by spaces. `None` if there are no groups.
    async fn group_ids(
        &self,
        context: &AdminContext,
        caller: &Caller,
        host: &BareJid,
        is_open: bool,
    ) -> OperationResult<Option<String>> {
        if self.groups.is_empty() {
            return Ok(None);
        }
        caller.require_role(&super::groups::AddGroupMembers::METADATA)?;
        if self.groups.len() > INVITATION_GROUPS_MAX {
            return Err(ControlError::refused(format!(
                "an invitation can have at most {INVITATION_GROUPS_MAX} groups"
            )));
        } else if !is_open {
            return Err(ControlError::refused(format!(
                "only new accounts can join a group by invitation, and registration is closed on \
                     {host}; add existing accounts to the group directly"
            )));
        }
        let mut named = Vec::new();
        for group in &self.groups {
            if group.domain() != host.as_str() {
                return Err(ControlError::refused(format!(
                    "an account of {host} cannot join {group}; choose a group of the same domain"
                )));
            }
            let id = group.local().unwrap_or_default();
            let head = context.group_head(group).await?;
            if head.is_directory {
                return Err(source_conflict_error(group, false));
            }
            named.push(group_reference(id, &head));
        }
        Ok(Some(named.join(" ")))
    }

    /// Selects the host. In order of preference: the given one, the contact's, the group's, the caller's, the first.
    fn invitation_host(&self, context: &AdminContext, caller: &Caller) -> OperationResult<InvitationHost> {
        let config = context.config();
        let hosts = context.hosts();
        let first = context.first_host();
        let of_contact = self.contact.as_ref().map(|contact| contact.domain());
        let named = self.host.as_deref().map(String::as_str);
        let of_group = self.groups.first().map(|group| group.domain());
        let wanted = named.or(of_contact).or(of_group).or(caller.domain.as_deref()).unwrap_or(&first);
        let host = hosts.domains.host(wanted).and_then(|served| config.host_config(served.host));
        let host = host.ok_or_else(|| {
            ControlError::not_found(format!("{wanted} is not served here"))
                .with_hint("`stentor domain list` shows the domains")
        })?;
        context.require_open(wanted)?;
        let is_open = host.registration != RegistrationPolicy::Off;
        if host.login.has_provider() && self.contact.is_none() {
            let message = format!(
                "a login provider manages the accounts of {}, so nobody can be invited; create the \
                     user at the provider instead",
                host.domain
            );
            return Err(ControlError::refused(message));
        }
        if !is_open && self.contact.is_none() {
            return Err(ControlError::refused(format!(
                "nobody can create accounts on {}: set registration = \"invited\" for this domain, \
                     and run `stentor reload`",
                host.domain
            )));
        }
        Ok(InvitationHost {
            host: BareJid::parse(&host.domain).map_err(ControlError::unexpected)?,
            is_open,
            refuses_lookalikes: host.refuse_lookalikes,
        })
    }
}

/// The error for a username that no account can have.
pub(super) fn invalid_username(name: &str) -> String {
    format!("\"{name:.60}\" cannot be a username; use letters, digits, dots and hyphens, without spaces")
}

/// Returns the prepared localpart to reserve for a guest. Fails if an account already has that name.
async fn check_name_available(
    context: &AdminContext,
    caller: &Caller,
    host: &BareJid,
    name: &str,
) -> OperationResult<String> {
    let account = BareJid::new(Some(name), host.domain());
    let account = account.map_err(|_| ControlError::refused(invalid_username(name)))?;
    let reply =
        context.administration.request(EntityKey::User(account.clone()), EntityCommand::Describe).await;
    if matches!(reply, Some(CommandReply::NotFound)) && context.providers.is_reserved(&account).await? {
        caller.require_administrator("giving out a reserved name, such as that of a removed account,")?;
    }
    match reply {
        Some(CommandReply::NotFound) => Ok(account.local().unwrap_or_default().to_owned()),
        Some(CommandReply::Account { .. }) => {
            Err(ControlError::conflict(format!("the account {account} already exists; choose another name")))
        }
        _ => Err(ControlError::failed()),
    }
}

/// Returns the address with this name. Fails if the registration would refuse it, since the guest could not
/// choose another one.
pub(super) async fn check_name_registrable(
    context: &AdminContext,
    host: &BareJid,
    name: &str,
    refuses_lookalikes: bool,
) -> OperationResult<BareJid> {
    let account = stentor_net::validate_username(host.domain(), name)
        .map_err(|error| ControlError::refused(format!("{name}: {error}")))?;
    if refuses_lookalikes
        && context.administration.has_lookalike(&account).await.map_err(ControlError::unexpected)?
    {
        return Err(ControlError::conflict(format!(
            "{account} looks like the name of another account or invitation; choose another name, or set \
             refuse_lookalikes to false"
        )));
    }
    Ok(account)
}
