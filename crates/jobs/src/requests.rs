//! Requests to entities in the name of the server, with their refusals as errors.

use stentor_engine::{Command, Key, Reply};
use stentor_entities::protocol::{Payload, Request};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, Condition, IqType, Stanza, StanzaError, ns};

use crate::{Answer, Context, ControlError, ControlErrorKind};

impl Context {
    /// Sends a command to an account.
    ///
    /// # Errors
    /// The account does not exist, exists already, or has not answered.
    pub async fn ask(&self, account: &BareJid, command: Command) -> Answer<Reply> {
        let key = Key::User(account.clone());
        understood(&key, self.administration.ask(key.clone(), command).await)
    }

    /// Sends an internal request to an account or a host, and returns its answer.
    ///
    /// # Errors
    /// The entity has refused, or has not answered.
    pub async fn tell<R: Request>(&self, to: &BareJid, request: R) -> Answer<R::Answer> {
        let payload = self.request(Key::User(to.clone()), IqType::Set, &request.to_element()).await?;
        R::Answer::decode(payload.as_ref()).ok_or_else(ControlError::failed)
    }

    /// Sends an IQ to an account, a host, a room or a service, and returns the payload of its result. A room gets it in
    /// the name of its own service, which it never refuses.
    ///
    /// # Errors
    /// The same, or the entity has answered with an error.
    pub async fn request(&self, key: Key, kind: IqType, payload: &Element) -> Answer<Option<Element>> {
        let (address, is_account) = (key.jid(), matches!(key, Key::User(_)));
        let mut request = Stanza::iq(kind, "operator");
        if !is_account {
            request.set_from(Some(address.to_domain().to_jid()));
            request.set_to(Some(address.to_jid()));
        }
        request.push(payload);
        let answer =
            match understood(&key, self.administration.ask(key.clone(), Command::Request(request)).await)? {
                Reply::Answer(answer) => answer,
                Reply::Done => return Ok(None),
                _ => return Err(ControlError::failed()),
            };
        if answer.iq_type() != IqType::Error {
            return Ok(answer.payload());
        }
        let refusal =
            answer.child("error", ns::CLIENT).and_then(|element| StanzaError::parse(element.root()));
        let condition = refusal.as_ref().map(|refusal| refusal.condition);
        let kind = match condition {
            Some(Condition::ItemNotFound) if !is_account => return Err(missing(&key)),
            Some(Condition::ItemNotFound) => ControlErrorKind::NotFound,
            Some(Condition::Conflict) if is_account => ControlErrorKind::Conflict,
            _ => ControlErrorKind::Refused,
        };
        let text = refusal
            .and_then(|refusal| refusal.text)
            .filter(|_| is_account || condition == Some(Condition::NotAcceptable));
        let named = || format!("{address} refuses it: {}", condition.map_or("nothing", Condition::name));
        Err(ControlError::new(kind, text.unwrap_or_else(named)))
    }
}

/// Turns an entity's answer into a result.
pub fn understood(key: &Key, reply: Option<Reply>) -> Answer<Reply> {
    match reply {
        None | Some(Reply::Failed) => Err(ControlError::failed()),
        Some(Reply::NotFound) => Err(missing(key)),
        Some(Reply::Exists) => Err(ControlError::conflict(match key {
            Key::User(jid) => format!("there is an account {jid} already"),
            _ => format!("there is a room {} already", key.jid()),
        })),
        Some(reply) => Ok(reply),
    }
}

fn missing(key: &Key) -> ControlError {
    let noun = if matches!(key, Key::User(_)) { "account" } else { "room" };
    ControlError::not_found(format!("there is no {noun} {}", key.jid()))
}
