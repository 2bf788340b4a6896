//! Requests to entities in the name of the server, with their refusals as errors.

use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_entity_core::protocol::{InternalRequest, IqPayload};
use stentor_xml::Element;
use stentor_xmpp::{BareJid, IqType, Stanza, StanzaCondition};

use crate::{ControlError, ControlResult, JobContext};

impl JobContext {
    /// Sends a command to an account.
    ///
    /// # Errors
    /// The account does not exist, exists already, or has not responded.
    pub async fn send_command(
        &self,
        account: &BareJid,
        command: EntityCommand,
    ) -> ControlResult<CommandReply> {
        let key = EntityKey::User(account.clone());
        check_reply(&key, self.administration.request(key.clone(), command).await)
    }

    /// Sends an internal request to an account or a host, and returns its response.
    ///
    /// # Errors
    /// The entity has refused, or has not responded.
    pub async fn send_request<R: InternalRequest>(
        &self,
        to: &BareJid,
        request: R,
    ) -> ControlResult<R::Response> {
        let payload = self.send_iq(EntityKey::User(to.clone()), IqType::Set, &request.to_element()).await?;
        R::Response::decode(payload.as_ref()).ok_or_else(ControlError::failed)
    }

    /// Sends an IQ to an account, a host, a room or a service, and returns the payload of its result. A room gets it in
    /// the name of its own service, which it never refuses.
    ///
    /// # Errors
    /// The entity does not exist, has not responded, or has responded with an error.
    pub async fn send_iq(
        &self,
        key: EntityKey,
        kind: IqType,
        payload: &Element,
    ) -> ControlResult<Option<Element>> {
        let address = key.jid();
        let is_account = matches!(key, EntityKey::User(_));
        let mut request = Stanza::iq(kind, "operator");
        if !is_account {
            request.set_from(Some(address.to_domain().to_jid()));
            request.set_to(Some(address.to_jid()));
        }
        request.push(payload);
        let response = match check_reply(
            &key,
            self.administration.request(key.clone(), EntityCommand::Request(request)).await,
        )? {
            CommandReply::Response(response) => response,
            CommandReply::Done => return Ok(None),
            _ => return Err(ControlError::failed()),
        };
        if response.iq_type() != IqType::Error {
            return Ok(response.payload());
        }
        let refusal = response.error().ok_or_else(ControlError::failed)?;
        let shows_text = is_account
            || matches!(refusal.condition, StanzaCondition::NotAcceptable | StanzaCondition::Conflict);
        let text = match &refusal.text {
            Some(text) if shows_text => text.clone(),
            _ => format!("{address} refused the request: {}", refusal.condition.name()),
        };
        Err(match refusal.condition {
            StanzaCondition::ItemNotFound if !is_account => missing(&key),
            // For a room, this does not mean that it exists, but that a rule forbids the change.
            StanzaCondition::Conflict if !is_account => ControlError::refused(text),
            _ => ControlError::from_stanza_error(&refusal, text),
        })
    }
}

/// Turns an entity's reply into a result.
pub fn check_reply(key: &EntityKey, reply: Option<CommandReply>) -> ControlResult<CommandReply> {
    match reply {
        None | Some(CommandReply::Failed) => Err(ControlError::no_response()),
        Some(CommandReply::NotFound) => Err(missing(key)),
        Some(CommandReply::Exists) => Err(ControlError::conflict(match key {
            EntityKey::User(jid) => format!(
                "the account {jid} already exists; choose another name, or use \
                the existing account"
            ),
            _ => format!(
                "the room {} already exists; choose another name, or use the existing room",
                key.jid()
            ),
        })),
        Some(reply) => Ok(reply),
    }
}

fn missing(key: &EntityKey) -> ControlError {
    let noun = if matches!(key, EntityKey::User(_)) { "account" } else { "room" };
    ControlError::not_found(format!("there is no {noun} {}; check the address", key.jid()))
}
