//! Invitations (XEP-0401). Operators create them.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use stentor_config::{Config, Registration};
use stentor_engine::{Command, Key, Reply};
use stentor_entities::{Hosts, invitation_uri as uri};
use stentor_runtime::Administration;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{BareJid, IqType, ns};

use super::devices::ask;
use super::domains::expect_open;
use crate::control::{ControlError, ControlErrorKind, ControlResponse, InvitationDetails, InvitationOrder};
use crate::wiring::host_settings;

/// The settings of the host to which an invitation leads.
pub(crate) struct Venue {
    host: BareJid,
    registration: Registration,
    /// The beginning of the address of its page. `None` if there are no pages.
    url: Option<String>,
}

fn refused(kind: ControlErrorKind, message: impl Into<String>) -> ControlError {
    ControlError::new(kind, message)
}

/// The host to which an invitation leads: the one that is named, that of the contact, or the first.
pub(crate) fn venue(config: &Config, hosts: &Hosts, order: &InvitationOrder) -> Result<Venue, ControlError> {
    let of_contact = order.contact.as_ref().map(BareJid::domain);
    let first = config.hosts.first().map(|host| host.domain.as_str());
    let wanted = order.host.as_deref().or(of_contact).or(first).unwrap_or_default();
    let served = hosts.domains.host(wanted).map(|served| served.host);
    let Some((served, host)) = served.and_then(|served| Some((served, host_settings(config, served)?)))
    else {
        return Err(refused(ControlErrorKind::NotFound, format!("{wanted} is not served here")));
    };
    expect_open(served)?;
    if host.registration == Registration::Off && order.contact.is_none() {
        let message = format!(
            "nobody can create accounts on {}: write registration = \"invited\" below its domain, and run \
             `stentor reload`",
            host.domain
        );
        return Err(refused(ControlErrorKind::Refused, message));
    }
    let url = (!config.web.listen.is_empty()).then(|| config.web.url(&host.domain));
    let jid = BareJid::parse(&host.domain);
    let jid = jid.map_err(|error| refused(ControlErrorKind::Fault, error.to_string()))?;
    Ok(Venue { host: jid, registration: host.registration, url })
}

/// Creates an invitation.
pub(crate) async fn make(
    administration: &Administration,
    venue: Venue,
    order: InvitationOrder,
) -> Result<ControlResponse, ControlError> {
    let Venue { host, registration, url } = venue;
    if let Some(contact) = &order.contact {
        let described = administration.ask(Key::User(contact.clone()), Command::Describe).await;
        if !matches!(described, Some(Reply::Account { .. })) {
            return Err(refused(ControlErrorKind::NotFound, format!("there is no account {contact}")));
        }
    }
    let name = match &order.name {
        None => None,
        Some(name) => Some(free_name(administration, &host, name).await?),
    };
    let mut random = [0; 16];
    getrandom::fill(&mut random).map_err(|error| refused(ControlErrorKind::Fault, error.to_string()))?;
    let token = data_encoding::HEXLOWER.encode(&random);
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    let ends = (now + Duration::from_secs(u64::from(order.days) * 24 * 3_600)).as_millis().to_string();
    if registration != Registration::Off {
        let mut make =
            ElementBuilder::new("make", ns::STENTOR_INVITATIONS).attr("token", &token).attr("ends", &ends);
        make = name.iter().fold(make, |make, name| make.attr("name", name));
        make = order.contact.iter().fold(make, |make, contact| make.attr("contact", contact.as_str()));
        ask(administration, &host, IqType::Set, &make.build()).await?;
    }
    if let Some(contact) = &order.contact {
        let expect =
            ElementBuilder::new("expect", ns::PARS).attr("token", &token).attr("ends", &ends).build();
        ask(administration, contact, IqType::Set, &expect).await?;
    }
    let contact = order.contact.as_ref().map(BareJid::as_str);
    Ok(ControlResponse::Invitation(InvitationDetails {
        uri: uri(host.as_str(), &token, name.as_deref(), contact, registration != Registration::Off),
        url: url
            .filter(|_| registration != Registration::Off)
            .map(|url| format!("{url}/invite/{host}/{token}")),
        days: order.days,
    }))
}

/// The prepared localpart that is reserved for a guest. Refused if an account has it.
async fn free_name(
    administration: &Administration,
    host: &BareJid,
    name: &str,
) -> Result<String, ControlError> {
    let account = BareJid::new(Some(name), host.domain());
    let account = account.map_err(|error| refused(ControlErrorKind::Refused, format!("{name}: {error}")))?;
    match administration.ask(Key::User(account.clone()), Command::Describe).await {
        Some(Reply::NotFound) => Ok(account.local().unwrap_or_default().to_owned()),
        Some(Reply::Account { .. }) => {
            Err(refused(ControlErrorKind::Conflict, format!("there is an account {account} already")))
        }
        _ => Err(refused(ControlErrorKind::Fault, "the server could not carry it out; its log says why")),
    }
}
