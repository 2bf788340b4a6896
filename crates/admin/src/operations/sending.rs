//! `stentor message send`, `room post`, `node publish` and `stanza send`: a backend sends without a connection of its own.
//!
//! The stanza takes the way of a client's. The answer comes when it is on disk.

use clap::Args;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use stentor_engine::{Command, Key};
use stentor_entities::protocol::is_internal;
use stentor_xml::{Element, ElementBuilder};
use stentor_xmpp::{IqType, Jid, Kind, MessageType, Stanza, ns};

use super::rooms::expect_service;
use crate::inputs::{Account, Address, Room};
use crate::submit::{Accepted, Repeatable};
use crate::{About, Answer, Caller, Context, ControlError, Effect, Operation, Role, Target};

/// Send a message in an account's name
///
/// It is archived, and the account's own devices get a copy. An error of the recipient's server goes to the account.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Send {
    /// The sending account
    pub from: Account,
    /// The recipient, who may be on another server
    pub to: Address,
    /// The text
    pub text: String,
    /// One more child of the message, as XML with its namespace
    #[arg(long)]
    pub xml: Option<String>,
    /// A text of your choice. A repeat with the same one does nothing, and gets the first answer
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

impl Operation for Send {
    const ABOUT: About = About::new("message.send", Role::Administer, Effect::Changes);
    type Output = Accepted;

    fn target(&self) -> Target {
        Target::account(&self.from).detail(format!("to {}", self.to))
    }

    async fn run(self, context: &Context, caller: &Caller) -> Answer<Accepted> {
        let key = Key::User(self.from.0.clone());
        let request = Repeatable::new(key, self.idempotency_key.as_deref(), &self)?;
        let mut message = message(MessageType::Chat, &self.text, self.xml.as_deref())?;
        if let Some(first) = request.first_answer(context).await? {
            return Ok(first);
        }
        match context.hosts().entity_of(&self.to) {
            // A limited caller must not learn which accounts another domain has.
            Some(Key::User(recipient)) if caller.covers(Role::Read, Some(recipient.domain())) => {
                context.ask(&recipient, Command::Describe).await?;
            }
            Some(Key::User(_) | Key::Domain(_)) => {}
            Some(_) => {
                return Err(ControlError::refused("the recipient is no person; for a room, use `room post`"));
            }
            None => return Err(ControlError::not_found(format!("this server cannot reach {}", self.to))),
        }
        message.set_from(Some(self.from.to_jid()));
        message.set_to(Some(self.to.0));
        request.submit(context, &message).await
    }

    fn lines(&self, accepted: &Accepted) -> Vec<String> {
        accepted.lines()
    }
}

/// Post a message in a room, without entering it
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Post {
    /// The room's address
    pub room: Room,
    /// The name under which it appears. Nobody in the room may have it
    pub nickname: String,
    /// The text
    pub text: String,
    /// One more child of the message, as XML with its namespace
    #[arg(long)]
    pub xml: Option<String>,
    /// A text of your choice. A repeat with the same one does nothing, and gets the first answer
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

impl Operation for Post {
    const ABOUT: About = About::new("room.post", Role::Moderate, Effect::Changes);
    type Output = Accepted;

    fn target(&self) -> Target {
        Target::room(&self.room).detail(format!("as {}", self.nickname))
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Accepted> {
        expect_service(context, &self.room)?;
        context.expect_open(self.room.domain())?;
        let request =
            Repeatable::new(Key::Room(self.room.0.clone()), self.idempotency_key.as_deref(), &self)?;
        let mut message = message(MessageType::Groupchat, &self.text, self.xml.as_deref())?;
        let author = self.room.with_resource(self.nickname.trim());
        message.set_from(Some(
            author.map_err(|why| ControlError::bad_request(format!("the nickname: {why}")))?.into(),
        ));
        match request.first_answer(context).await? {
            Some(first) => Ok(first),
            None => request.submit(context, &message).await,
        }
    }

    fn lines(&self, accepted: &Accepted) -> Vec<String> {
        accepted.lines()
    }
}

/// Publish an item in an account's name
///
/// The node must exist at the publish-subscribe service of the account's domain, and the account must be allowed to
/// publish there.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Publish {
    /// The publishing account
    pub from: Account,
    /// The node's name
    pub node: String,
    /// The payload: one element, as XML with its namespace
    pub xml: String,
    /// The item's id. An item with the same one is replaced [default: a new one]
    #[arg(long)]
    pub id: Option<String>,
    /// A text of your choice. A repeat with the same one does nothing, and gets the first answer
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

impl Operation for Publish {
    const ABOUT: About = About::new("node.publish", Role::Administer, Effect::Changes);
    type Output = Accepted;

    fn target(&self) -> Target {
        Target::account(&self.from).detail(self.node.clone())
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<Accepted> {
        let (hosts, domain) = (context.hosts(), self.from.domain());
        let service = super::nodes::service(context, domain)?;
        context.expect_open(domain)?;
        self.id.iter().chain([&self.node]).try_for_each(|text| expect_text(text))?;
        let publish =
            ElementBuilder::new("pubsub", ns::PUBSUB).open("publish", ns::PUBSUB).attr("node", &self.node);
        let item = self.id.iter().fold(publish.open("item", ns::PUBSUB), |item, id| item.attr("id", id));
        let mut publication = Stanza::iq(IqType::Set, "publish");
        publication.set_from(Some(self.from.to_jid()));
        publication.set_to(Some(Jid::from(service.clone())));
        publication.push(&item.child(element(&self.xml)?.root()).build());
        let key @ Key::Node(_) = hosts.named_in(&publication, Key::Service(service)) else {
            return Err(ControlError::bad_request("no node can have this name"));
        };
        let request = Repeatable::new(key, self.idempotency_key.as_deref(), &self)?;
        if let Some(first) = request.first_answer(context).await? {
            return Ok(first);
        }
        context.ask(&self.from, Command::Describe).await?;
        let standing = context.permits(&self.from).await?.standing;
        standing.may_act().map_err(|stopped| ControlError::refused(stopped.to_string()))?;
        request.submit(context, &publication).await
    }

    fn lines(&self, accepted: &Accepted) -> Vec<String> {
        accepted.lines()
    }
}

/// Send a whole stanza in an account's name
///
/// A message must be one that is stored, and takes the way of `stentor message send`. A request (IQ) gets its answer.
#[derive(Debug, Args, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SendStanza {
    /// The sending account
    pub from: Account,
    /// The message or the request, as XML
    pub xml: String,
    /// A text of your choice. A repeat of a message with the same one does nothing, and gets the first answer
    #[arg(long, value_name = "KEY")]
    pub idempotency_key: Option<String>,
}

/// A stanza that was sent.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct SentStanza {
    /// For a message: its id, once it is on disk.
    pub message: Option<Accepted>,
    /// For a request: its result or its error, as XML.
    pub answer: Option<String>,
}

impl Operation for SendStanza {
    const ABOUT: About = About::new("stanza.send", Role::Administer, Effect::Changes).level(3);
    type Output = SentStanza;

    fn target(&self) -> Target {
        Target::account(&self.from)
    }

    async fn run(self, context: &Context, _: &Caller) -> Answer<SentStanza> {
        let stanza = Stanza::parse(&self.xml);
        let mut stanza =
            stanza.map_err(|why| ControlError::bad_request(format!("xml is not one stanza: {why}")))?;
        if stanza.children().any(|child| is_internal(child.namespace)) {
            return Err(ControlError::bad_request("the stanza has an element of the server's own"));
        }
        match stanza.kind() {
            Kind::Message if stanza.to().is_some() => {
                let request =
                    Repeatable::new(Key::User(self.from.0.clone()), self.idempotency_key.as_deref(), &self)?;
                if stanza.id().is_none() {
                    stanza.set_id(Some(&random_id()?));
                }
                stanza.set_from(Some(self.from.to_jid()));
                let accepted = match request.first_answer(context).await? {
                    Some(first) => first,
                    None => request.submit(context, &stanza).await?,
                };
                Ok(SentStanza { message: Some(accepted), answer: None })
            }
            Kind::Iq if matches!(stanza.iq_type(), IqType::Get | IqType::Set) => {
                let mut answer = context.exchange(&self.from, &stanza).await?;
                answer.set_id(stanza.id());
                let answer = String::from_utf8_lossy(&answer.to_bytes()).into_owned();
                Ok(SentStanza { message: None, answer: Some(answer) })
            }
            _ => Err(ControlError::refused(
                "without a client, an account sends only requests, and messages with `to`",
            )),
        }
    }

    fn lines(&self, sent: &SentStanza) -> Vec<String> {
        sent.message.iter().flat_map(Accepted::lines).chain(sent.answer.clone()).collect()
    }
}

fn random_id() -> Answer<String> {
    let mut random = [0; 12];
    getrandom::fill(&mut random).map_err(ControlError::fault)?;
    Ok(data_encoding::HEXLOWER.encode(&random))
}

/// A message with a random id, without addresses.
fn message(kind: MessageType, text: &str, xml: Option<&str>) -> Answer<Stanza> {
    expect_text(text)?;
    let mut message = Stanza::message(kind);
    message.set_id(Some(&random_id()?));
    message.push(&ElementBuilder::new("body", ns::CLIENT).text(text).build());
    if let Some(xml) = xml {
        message.push(&element(xml)?);
    }
    Ok(message)
}

/// Refuses a text that would not arrive as it is.
pub(super) fn expect_text(text: &str) -> Answer<()> {
    let is_allowed = |it: char| matches!(it, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
    match text.chars().find(|character| !is_allowed(*character)) {
        _ if text.is_empty() => Err(ControlError::bad_request("a text or a name is empty")),
        Some(it) => Err(ControlError::bad_request(format!(
            "XML does not allow the character U+{:04X}",
            u32::from(it)
        ))),
        None => Ok(()),
    }
}

fn element(xml: &str) -> Answer<Element> {
    let element = Element::parse(xml, ns::CLIENT);
    let element =
        element.map_err(|error| ControlError::bad_request(format!("xml is not one element: {error}")))?;
    if element.namespace() == ns::CLIENT || is_internal(element.namespace()) {
        return Err(ControlError::bad_request("the element in xml needs a namespace of its own"));
    }
    Ok(element)
}
