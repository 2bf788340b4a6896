//! The requests of the control socket about an account's devices, and about disabled accounts.

use std::time::{SystemTime, UNIX_EPOCH};

use stentor_engine::{Command, Key, Reply};
use stentor_runtime::Administration;
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{BareJid, Condition, IqType, Stanza, StanzaError, ns};

use crate::control::{
    ControlError, ControlErrorKind, ControlResponse, DeviceAction, DeviceEntry, DisabledEntry, PushEntry,
    SessionEntry,
};

type Answer = Result<ControlResponse, ControlError>;

/// Sends a request to an account, or to a host, in the name of the server.
pub(crate) async fn ask(
    administration: &Administration,
    whom: &BareJid,
    kind: IqType,
    payload: &Element,
) -> Result<Option<Element>, ControlError> {
    let error = |kind, message: String| Err(ControlError::new(kind, message));
    let mut request = Stanza::iq(kind, "operator");
    request.push(payload);
    let answer = match administration.ask(Key::User(whom.clone()), Command::Request(request)).await {
        Some(Reply::Answer(answer)) => answer,
        Some(Reply::NotFound) => {
            return error(ControlErrorKind::NotFound, format!("there is no account {whom}"));
        }
        _ => {
            let message = "the server could not carry it out; its log says why";
            return error(ControlErrorKind::Fault, message.to_owned());
        }
    };
    if answer.iq_type() != IqType::Error {
        return Ok(answer.payload());
    }
    let refusal = answer.child("error", ns::CLIENT).and_then(|element| StanzaError::parse(element.root()));
    let condition = refusal.as_ref().map(|refusal| refusal.condition);
    let kind = match condition {
        Some(Condition::ItemNotFound) => ControlErrorKind::NotFound,
        Some(Condition::Conflict) => ControlErrorKind::Conflict,
        _ => ControlErrorKind::Refused,
    };
    let text = refusal.and_then(|refusal| refusal.text).map(|text| text.to_string());
    error(
        kind,
        text.unwrap_or_else(|| {
            format!("{whom} refuses it: {}", condition.map_or("nothing", Condition::name))
        }),
    )
}

/// Seconds since a time that is written in milliseconds since 1970 UTC.
fn since(text: Option<&str>) -> Option<u64> {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_millis() as u64;
    Some(now.saturating_sub(text?.parse().ok()?) / 1_000)
}

fn items<'a>(list: Option<&'a Element>, namespace: &'a str) -> impl Iterator<Item = Node<'a>> {
    list.into_iter().flat_map(Element::children).filter(move |item| item.is("client", namespace))
}

/// Handles a request about the devices of an account with these sessions.
pub(crate) async fn act(
    administration: &Administration,
    jid: BareJid,
    sessions: Vec<SessionEntry>,
    action: DeviceAction,
) -> Answer {
    match action {
        DeviceAction::List => {
            let mut devices = known(administration, &jid).await?;
            for session in sessions {
                let name = session.jid.resource().to_owned();
                let of = devices.iter_mut().find(|(_, resources)| resources.has(&name));
                match of {
                    Some((device, _)) => device.sessions.push(name),
                    None => devices.push((stranger(name, session.age_seconds), Resources::default())),
                }
            }
            Ok(ControlResponse::Devices(devices.into_iter().map(|(device, _)| device).collect()))
        }
        DeviceAction::Remove { id } => {
            let known = known(administration, &jid).await?;
            let ids: Vec<_> = known.iter().filter_map(|(device, _)| device.id.as_deref()).collect();
            let refused = |kind, message| Err(ControlError::new(kind, message));
            let mut meant = ids.iter().filter(|known| known.starts_with(&id));
            let whole = match (meant.next(), meant.next()) {
                (Some(whole), None) => *whole,
                (Some(_), Some(_)) => {
                    return refused(
                        ControlErrorKind::Refused,
                        format!("the ids of several devices begin with {id}"),
                    );
                }
                (None, _) => {
                    return refused(
                        ControlErrorKind::NotFound,
                        format!("{jid} has no device with the id {id}"),
                    );
                }
            };
            let remove = ElementBuilder::new("remove", ns::STENTOR_CLIENTS).attr("id", whole).build();
            ask(administration, &jid, IqType::Set, &remove).await?;
            Ok(ControlResponse::Done)
        }
        DeviceAction::Pushes => {
            let query = ElementBuilder::new("clients", ns::PUSH).build();
            let list = ask(administration, &jid, IqType::Get, &query).await?;
            Ok(ControlResponse::Pushes(items(list.as_ref(), ns::PUSH).map(push).collect()))
        }
    }
}

/// A connected client that has not identified its installation.
fn stranger(resource: String, age_seconds: u64) -> DeviceEntry {
    DeviceEntry {
        id: None,
        software: None,
        device: None,
        has_token: false,
        sessions: vec![resource],
        age_seconds,
        seen_seconds: age_seconds,
    }
}

/// The names of a device's resources.
#[derive(Default)]
struct Resources {
    /// The end of those that the server gives.
    end: String,
    /// Those that the device has chosen.
    chosen: Vec<String>,
}

impl Resources {
    fn has(&self, name: &str) -> bool {
        (!self.end.is_empty() && name.ends_with(&self.end)) || self.chosen.iter().any(|chosen| chosen == name)
    }
}

/// Devices that identify themselves, each with its resources.
async fn known(
    administration: &Administration,
    jid: &BareJid,
) -> Result<Vec<(DeviceEntry, Resources)>, ControlError> {
    let query = ElementBuilder::new("clients", ns::STENTOR_CLIENTS).build();
    let list = ask(administration, jid, IqType::Get, &query).await?;
    let read = |item: Node<'_>| {
        let text = |name| item.attribute(name).map(str::to_owned);
        let device = DeviceEntry {
            id: text("id"),
            software: text("software"),
            device: text("device"),
            has_token: item.attribute("token-ends").is_some(),
            sessions: Vec::new(),
            age_seconds: since(item.attribute("since")).unwrap_or(0),
            seen_seconds: since(item.attribute("seen")).unwrap_or(0),
        };
        let chosen = item.children().filter_map(|bound| bound.attribute("resource")).map(str::to_owned);
        (device, Resources { end: text("resource").unwrap_or_default(), chosen: chosen.collect() })
    };
    Ok(items(list.as_ref(), ns::STENTOR_CLIENTS).map(read).collect())
}

/// Disables an account.
pub(crate) async fn disable(administration: &Administration, jid: BareJid, reason: Option<String>) -> Answer {
    let disable = ElementBuilder::new("disable", ns::STENTOR_CLIENTS);
    let disable = reason.iter().fold(disable, |disable, reason| disable.attr("reason", reason)).build();
    ask(administration, &jid, IqType::Set, &disable).await?;
    Ok(ControlResponse::Done)
}

/// Enables a disabled account.
pub(crate) async fn enable(administration: &Administration, jid: BareJid) -> Answer {
    let enable = ElementBuilder::new("enable", ns::STENTOR_CLIENTS).build();
    ask(administration, &jid, IqType::Set, &enable).await?;
    Ok(ControlResponse::Done)
}

/// The answer that says whether an account is disabled.
pub(crate) async fn disabled(
    administration: &Administration,
    jid: &BareJid,
) -> Result<Option<DisabledEntry>, ControlError> {
    let state = ElementBuilder::new("state", ns::STENTOR_CLIENTS).build();
    let state = ask(administration, jid, IqType::Get, &state).await?;
    let state = state.as_ref().map(Element::root);
    let entry = |state: Node<'_>| {
        let age_seconds = since(state.attribute("disabled"))?;
        Some(DisabledEntry { age_seconds, reason: state.attribute("reason").map(str::to_owned) })
    };
    Ok(state.and_then(entry))
}

fn push(item: Node<'_>) -> PushEntry {
    let text = |name| item.attribute(name).unwrap_or_default().to_owned();
    PushEntry {
        resource: text("resource"),
        service: text("service"),
        state: text("state"),
        age_seconds: since(item.attribute("since")).unwrap_or(0),
        woken_seconds: since(item.attribute("woken")),
        answered_seconds: since(item.attribute("answered")),
        error: item.attribute("error").map(str::to_owned),
        is_off: item.attribute("off").is_some(),
    }
}
