//! `stentor message send`, `room post`, `node publish` and `stanza send`: a backend sends without its own connection.
//!
//! The stanza takes the same path as one from a client. The operation returns once the stanza is on disk.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{EntityCommand, EntityKey};
use stentor_entity_core::RouteTarget;
use stentor_entity_core::protocol::accounts::RecordAuthorship;
use stentor_entity_core::protocol::is_internal;
use stentor_entity_core::protocol::subscriptions::RoomSubscription;
use stentor_xml::{Element, ElementBuilder, XmlLimits};
use stentor_xmpp::{IqType, Jid, MessageType, Stanza, StanzaKind, ns};

use crate::inputs::{AccountJid, AnyJid, RoomJid};
use crate::message_ids::new_message_id;
use crate::operations::messages::rooms::require_room_service;
use crate::submit::{IdempotentRequest, SubmissionResult};
use crate::{
    AdminContext, AdminRole, Caller, ControlError, Operation, OperationEffect, OperationMetadata,
    OperationResult, OperationTarget,
};

/// Send a message in an account's name
///
/// The message is archived, and the account's own devices get a copy. Errors from the recipient's server or
/// from a room are sent to the account, and cause the webhook event `message.refused`.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SendMessage {
    /// The sending account
    pub from: AccountJid,
    /// The recipient, who may be on another server, or a room to which the account subscribes
    pub to: AnyJid,
    /// The text
    pub text: String,
    /// An additional child element of the message, as XML with its namespace
    #[arg(long)]
    pub xml: Option<String>,
    /// A unique text of your choice. A retry with the same key sends nothing, and returns the first response
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

impl Operation for SendMessage {
    const METADATA: OperationMetadata =
        OperationMetadata::new("message.send", AdminRole::Administer, OperationEffect::Changes).traffic();
    type Output = SubmissionResult;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.from).detail(format!("to {}", self.to))
    }

    async fn run(self, context: &AdminContext, caller: &Caller) -> OperationResult<SubmissionResult> {
        let key = EntityKey::User(self.from.0.clone());
        let request = IdempotentRequest::new(key, self.idempotency_key.as_deref(), &self)?;
        let recipient = context.hosts().entity_of(&self.to);
        let is_to_room = matches!(recipient, Some(EntityKey::Room(_))) && self.to.is_bare();
        let kind = if is_to_room { MessageType::Groupchat } else { MessageType::Chat };
        let mut message = message(kind, &self.text, self.xml.as_deref())?;
        if let Some(first) = request.previous_result(context).await? {
            return Ok(first);
        }
        match recipient {
            // A limited caller must not learn which accounts another domain has.
            Some(EntityKey::User(recipient))
                if caller.has_rights(AdminRole::Read, Some(recipient.domain())) =>
            {
                context.send_command(&recipient, EntityCommand::Describe).await?;
            }
            Some(EntityKey::User(_) | EntityKey::Domain(_)) => {}
            Some(EntityKey::Room(room)) => {
                context.send_command(&self.from, EntityCommand::Describe).await?;
                let sender = EntityKey::User(self.from.0.clone());
                let results = context.read_with_retry(&sender, RoomSubscription::queries(&room)).await?;
                if RoomSubscription::from_results(&results).is_none_or(|subscription| subscription.is_over) {
                    return Err(ControlError::refused(format!(
                        "{} does not subscribe to {room}; use `room subscribe` first, or `room post`",
                        self.from
                    )));
                }
            }
            Some(_) => {
                return Err(ControlError::refused("the recipient must be the address of a user or a room"));
            }
            None if matches!(context.hosts().resolve(&self.to), RouteTarget::Server) => {
                return Err(ControlError::not_found(format!(
                    "{} is this server itself; the recipient must be the address of a user or a room",
                    self.to
                )));
            }
            None => {
                return Err(ControlError::not_found(format!(
                    "this server cannot reach {}; check the domain, and that federation is enabled and does \
                 not block it",
                    self.to
                )));
            }
        }
        message.set_from(Some(self.from.to_jid()));
        message.set_to(Some(self.to.0));
        request.submit(context, &message).await
    }

    fn format_output(&self, result: &SubmissionResult) -> Vec<String> {
        result.lines()
    }
}

/// Post a message in a room, without joining it
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PostInRoom {
    /// The room's address
    pub room: RoomJid,
    /// The sender's nickname. It must not be in use in the room
    pub nickname: String,
    /// The text
    pub text: String,
    /// An additional child element of the message, as XML with its namespace
    #[arg(long)]
    pub xml: Option<String>,
    /// A unique text of your choice. A retry with the same key sends nothing, and returns the first response
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

impl Operation for PostInRoom {
    const METADATA: OperationMetadata =
        OperationMetadata::new("room.post", AdminRole::Moderate, OperationEffect::Changes).traffic();
    type Output = SubmissionResult;

    fn target(&self) -> OperationTarget {
        OperationTarget::room(&self.room).detail(format!("as {}", self.nickname))
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<SubmissionResult> {
        require_room_service(context, &self.room)?;
        context.require_open(self.room.domain())?;
        let request = IdempotentRequest::new(
            EntityKey::Room(self.room.0.clone()),
            self.idempotency_key.as_deref(),
            &self,
        )?;
        let mut message = message(MessageType::Groupchat, &self.text, self.xml.as_deref())?;
        let author = self.room.with_resource(self.nickname.trim());
        message.set_from(Some(
            author.map_err(|why| ControlError::bad_request(format!("invalid nickname: {why}")))?.into(),
        ));
        match request.previous_result(context).await? {
            Some(first) => Ok(first),
            None => request.submit(context, &message).await,
        }
    }

    fn format_output(&self, result: &SubmissionResult) -> Vec<String> {
        result.lines()
    }
}

/// Publish an item in an account's name
///
/// The node must exist at the publish-subscribe service of the account's domain, and the account must be allowed to
/// publish there.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PublishItem {
    /// The publishing account
    pub from: AccountJid,
    /// The node's name
    pub node: String,
    /// The payload: one element, as XML with its namespace
    pub xml: String,
    /// The item's id. An existing item with this id is replaced [default: a new id]
    #[arg(long)]
    pub id: Option<String>,
    /// A unique text of your choice. A retry with the same key sends nothing, and returns the first response
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

impl Operation for PublishItem {
    const METADATA: OperationMetadata =
        OperationMetadata::new("node.publish", AdminRole::Administer, OperationEffect::Changes).traffic();
    type Output = SubmissionResult;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.from).detail(self.node.clone())
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<SubmissionResult> {
        let hosts = context.hosts();
        let domain = self.from.domain();
        let service = super::nodes::service(context, domain)?;
        context.require_open(domain)?;
        if let Some(id) = &self.id {
            validate_text(id)?;
        }
        validate_text(&self.node)?;
        let publish =
            ElementBuilder::new("pubsub", ns::PUBSUB).open("publish", ns::PUBSUB).attr("node", &self.node);
        let item = self.id.iter().fold(publish.open("item", ns::PUBSUB), |item, id| item.attr("id", id));
        let mut publication = Stanza::iq(IqType::Set, "publish");
        publication.set_from(Some(self.from.to_jid()));
        publication.set_to(Some(Jid::from(service.clone())));
        publication.push(&item.child(element(&self.xml)?.root()).build());
        let key @ EntityKey::Node(_) = hosts.handler_key(&publication, EntityKey::Service(service)) else {
            return Err(ControlError::bad_request("the node name is not valid; choose another name"));
        };
        let request = IdempotentRequest::new(key.clone(), self.idempotency_key.as_deref(), &self)?;
        // A receipt from before format level 4 is scoped to the node's name.
        if let Some(first) = request.previous_result(context).await? {
            return Ok(first);
        }
        let request = request.scope_to_current_node(context).await?;
        if let Some(first) = request.previous_result(context).await? {
            return Ok(first);
        }
        context.send_command(&self.from, EntityCommand::Describe).await?;
        let status = context.permits(&self.from).await?.status;
        status.check_active().map_err(|stopped| ControlError::refused(stopped.to_string()))?;
        context.send_request(&self.from, RecordAuthorship { addresses: vec![key.jid().to_string()] }).await?;
        request.submit(context, &publication).await
    }

    fn format_output(&self, result: &SubmissionResult) -> Vec<String> {
        result.lines()
    }
}

/// Send a whole stanza in an account's name
///
/// A message must be of a kind that the server stores. It is handled like one from `stentor message send`.
/// For a request (IQ), the response is returned.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SendStanza {
    /// The sending account
    pub from: AccountJid,
    /// The message or the request, as XML
    pub xml: String,
    /// A unique text of your choice. A retry of a message with the same key sends nothing, and returns the
    /// first response
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

/// A stanza that was sent.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SentStanza {
    /// For a message: its id, once it is on disk.
    pub message: Option<SubmissionResult>,
    /// For a request: its result or its error, as XML.
    pub answer: Option<String>,
}

impl Operation for SendStanza {
    const METADATA: OperationMetadata =
        OperationMetadata::new("stanza.send", AdminRole::Administer, OperationEffect::Changes).traffic();
    type Output = SentStanza;

    fn target(&self) -> OperationTarget {
        OperationTarget::account(&self.from)
    }

    async fn run(self, context: &AdminContext, _: &Caller) -> OperationResult<SentStanza> {
        let stanza = Stanza::parse_within(XmlLimits::SUBMITTED, &self.xml);
        let mut stanza = stanza
            .map_err(|why| ControlError::bad_request(format!("xml must be exactly one stanza: {why}")))?;
        if stanza.children().any(|child| is_internal(child.namespace)) {
            return Err(ControlError::bad_request(
                "the stanza contains an element that is reserved for the server; remove it",
            ));
        }
        match stanza.kind() {
            StanzaKind::Message if stanza.to().is_some() => {
                let request = IdempotentRequest::new(
                    EntityKey::User(self.from.0.clone()),
                    self.idempotency_key.as_deref(),
                    &self,
                )?;
                if stanza.id().is_none() {
                    stanza.set_id(Some(&new_message_id()?));
                }
                stanza.set_from(Some(self.from.to_jid()));
                let accepted = match request.previous_result(context).await? {
                    Some(first) => first,
                    None => request.submit(context, &stanza).await?,
                };
                Ok(SentStanza { message: Some(accepted), answer: None })
            }
            StanzaKind::Iq if is_query_for_messages(&stanza) => Err(ControlError::refused(
                "the results of an archive query reach only a client; use `chat messages`, `archive search` or \
                 `room history` instead",
            )),
            StanzaKind::Iq if matches!(stanza.iq_type(), IqType::Get | IqType::Set) => {
                let mut result = context.send_iq_as(&self.from, &stanza).await?;
                result.set_id(stanza.id());
                let result = String::from_utf8_lossy(&result.to_bytes()).into_owned();
                Ok(SentStanza { message: None, answer: Some(result) })
            }
            _ => Err(ControlError::refused(
                "only requests (IQ) and messages with a `to` attribute can be sent without a client",
            )),
        }
    }

    fn format_output(&self, sent: &SentStanza) -> Vec<String> {
        sent.message.iter().flat_map(SubmissionResult::lines).chain(sent.answer.clone()).collect()
    }
}

/// True for an archive query whose results are messages of their own (XEP-0313 4.2), which only a client can receive. A
/// query for the number of messages has none.
fn is_query_for_messages(request: &Stanza) -> bool {
    let Some(query) = request.child("query", ns::ARCHIVE) else { return false };
    let max = query.child("set", ns::RESULT_SETS).and_then(|set| set.child("max", ns::RESULT_SETS));
    request.iq_type() == IqType::Set && max.is_none_or(|max| max.text().trim() != "0")
}

/// A message with a new id, without addresses.
fn message(kind: MessageType, text: &str, xml: Option<&str>) -> OperationResult<Stanza> {
    validate_text(text)?;
    let mut message = Stanza::message(kind);
    message.set_id(Some(&new_message_id()?));
    message.push(&ElementBuilder::new("body", ns::CLIENT).text(text).build());
    if let Some(xml) = xml {
        message.push(&element(xml)?);
    }
    Ok(message)
}

/// Rejects a text that is empty or has characters that XML does not allow.
pub(crate) fn validate_text(text: &str) -> OperationResult<()> {
    let is_allowed =
        |character: char| matches!(character, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    match text.chars().find(|character| !is_allowed(*character)) {
        _ if text.is_empty() => Err(ControlError::bad_request("a text or a name is empty; specify a value")),
        Some(character) => Err(ControlError::bad_request(format!(
            "XML does not allow the character U+{:04X}; remove it",
            u32::from(character)
        ))),
        None => Ok(()),
    }
}

fn element(xml: &str) -> OperationResult<Element> {
    let parse = |default_namespace: &str| {
        Element::parse_within(XmlLimits::SUBMITTED, xml, default_namespace)
            .map_err(|error| ControlError::bad_request(format!("xml must be exactly one element: {error}")))
    };
    let in_stanza = parse(ns::CLIENT)?;
    if in_stanza.namespace() == ns::CLIENT || is_internal(in_stanza.namespace()) {
        return Err(ControlError::bad_request("the element in xml needs a namespace of its own"));
    }
    // Namespaces in XML 1.0, 6.2: descendants without a namespace must not inherit that of the stanza.
    parse("")
}
