//! The ways out of the server, and the check of each against the model.
//!
//! Every output is scanned for tokens as plain text, so a token is found in any element or field.

use crate::actions::Action;
use crate::cast::{Device, Domain, Person, Room, Token};
use crate::model::{ChatWith, Destination, Expectation, Model, Place};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::RangeInclusive;

/// Something that has left the server.
#[derive(Debug)]
pub(crate) enum Output {
    /// A stanza to a client, the other server or the component: live, a carbon, an offline message, a room's history,
    /// or the response to a query.
    Stanza {
        to: Device,
        xml: String,
    },
    /// The server has let a client resume its stream.
    Resumed(Device),
    Push {
        to: Person,
        payload: Value,
    },
    /// A notification to the push service of an app (XEP-0357).
    AppServerPush {
        to: Person,
        xml: String,
    },
    /// An event for the webhook of this domain.
    Webhook {
        domain: Domain,
        event: Value,
    },
    /// The response to an operator: a chat list, or a page of an export.
    Api(Value),
}

/// A difference between the server and the model.
#[derive(Debug)]
pub(crate) struct Violation {
    /// The broken rule. Shrinking keeps it.
    pub rule: &'static str,
    pub detail: String,
}

/// Returns a violation of `rule` unless the condition holds.
pub(crate) fn require(
    condition: bool,
    rule: &'static str,
    detail: impl FnOnce() -> String,
) -> Result<(), Violation> {
    if condition { Ok(()) } else { Err(Violation { rule, detail: detail() }) }
}

/// Checks the outputs of one action.
pub(crate) struct OutputCheck<'a> {
    /// The state after the action.
    pub model: &'a Model,
    pub action: Action,
    /// The sleeping phone that resumes its stream with this action.
    pub resumed: Option<Device>,
    pub token: Token,
    pub expected: &'a Expectation,
    /// The people who could see the real JIDs in each room before the action.
    pub saw_real_jids: &'a [(Room, Person)],
    /// Each account's number of unread messages before the action, if the action has several steps.
    pub unread_before: &'a BTreeMap<Person, RangeInclusive<u64>>,
}

impl OutputCheck<'_> {
    pub(crate) fn run(&self, outputs: &[Output]) -> Result<(), Violation> {
        let mut seen = Vec::new();
        for output in outputs {
            let (destination, tokens) = match output {
                Output::Stanza { to, xml } => (Destination::Stream(*to), self.check_stanza(*to, xml)?),
                Output::Push { to, payload } => {
                    (Destination::Push(to.phone()), self.check_push(*to, payload)?)
                }
                Output::Webhook { domain, event } => (
                    Destination::Webhook(event["type"].as_str().unwrap()),
                    self.check_webhook(*domain, event)?,
                ),
                Output::Api(response) => (Destination::Api, self.check_response(&response.to_string())?),
                Output::AppServerPush { to, xml } => {
                    self.check_app_server_push(*to, xml)?;
                    continue;
                }
                Output::Resumed(_) => continue,
            };
            seen.extend(tokens.into_iter().map(|token| (token, destination)));
        }
        for delivery @ (token, destination) in &self.expected.deliveries {
            let rule = match destination {
                _ if self.expected.response.is_some() => "a response lacks a token",
                Destination::Stream(_) | Destination::Api => "a device does not get a token",
                Destination::Push(_) => "a push notification is missing",
                Destination::Webhook(_) => "a webhook event is missing",
            };
            require(seen.contains(delivery), rule, || format!("{token:?} did not reach {destination:?}"))?;
        }
        for phone in &self.expected.woken {
            let is_woken =
                outputs.iter().any(|output| matches!(output, Output::Push { to, .. } if *to == phone.person));
            require(is_woken, "a push notification is missing", || format!("{phone:?} was not woken"))?;
        }
        self.check_duplicates(outputs)?;
        match self.action {
            Action::ListChats { account, .. } => self.check_unread_counts(account, outputs),
            _ => Ok(()),
        }
    }

    fn check_response(&self, text: &str) -> Result<Vec<Token>, Violation> {
        let tokens: Vec<Token> = Token::find_all(text).collect();
        for token in &tokens {
            let is_allowed = self.expected.response.as_ref().is_some_and(|allowed| allowed.contains(token));
            require(is_allowed, "a response reveals a token", || format!("{token:?} in {text}"))?;
        }
        Ok(tokens)
    }

    pub(crate) fn check_stanza(&self, to: Device, xml: &str) -> Result<Vec<Token>, Violation> {
        self.check_real_jids(to.person, xml)?;
        if self.expected.response.is_some() && self.action.device() == Some(to) {
            return self.check_response(xml);
        }
        let tokens: Vec<Token> = Token::find_all(xml).collect();
        for token in &tokens {
            require(self.may_receive(to, *token), "a token reaches a device", || {
                format!("{to:?} got {token:?} in {xml}")
            })?;
        }
        Ok(tokens)
    }

    fn may_receive(&self, device: Device, token: Token) -> bool {
        let person = device.person;
        let Some(secret) = self.model.secret(token) else { return false };
        // A resumed stream has what was sent to it while the phone slept.
        let is_resent = self.resumed == Some(device);
        let is_reader = secret.readers.contains(&person);
        match secret.place {
            Place::Node(node) => self.model.may_read_item(node, token, person) || (is_reader && is_resent),
            Place::Room(_) if secret.is_retracted => {
                let is_forwarded = secret.keepers.contains(&person) && secret.author != Some(person);
                is_forwarded || (is_reader && is_resent)
            }
            Place::Direct | Place::Room(_) | Place::RoomName(_) => is_reader,
        }
    }

    /// Checks that a room names no other person's JID to somebody who may not see it.
    fn check_real_jids(&self, viewer: Person, xml: &str) -> Result<(), Violation> {
        let head = xml.split_once('>').unwrap().0;
        let sender = attribute(head, "from").unwrap_or_default();
        let Some(room) = Room::from_jid(sender.split('/').next().unwrap()) else { return Ok(()) };
        if head.contains(" type='error'") || self.resumed == Some(viewer.phone()) {
            return Ok(());
        }
        let is_anonymous = |token| self.model.secret(token).is_some_and(|secret| secret.is_anonymous);
        let is_allowed = if Token::find_all(xml).any(is_anonymous) {
            self.model.is_moderator(room, viewer)
        } else {
            self.model.sees_real_jids(room, viewer) || self.saw_real_jids.contains(&(room, viewer))
        };
        let mut named =
            xml.split(" jid='").skip(1).filter_map(|rest| Person::from_jid(rest.split(['\'', '/']).next()?));
        let is_hidden = is_allowed || named.all(|person| person == viewer);
        require(is_hidden, "a room reveals a real JID", || format!("{viewer:?} got {xml}"))
    }

    fn check_push(&self, to: Person, payload: &Value) -> Result<Vec<Token>, Violation> {
        let text = payload.to_string();
        let detail = || format!("{:?} got {text}", to.phone());
        require(self.model.has_push(to), "a device without access gets a push notification", detail)?;
        let tokens: Vec<Token> = Token::find_all(&text).collect();
        let secrets = tokens.iter().map(|token| self.model.secret(*token));
        // The title can have the name of a room.
        let texts: Vec<_> = secrets
            .filter(|secret| !secret.is_some_and(|secret| matches!(secret.place, Place::RoomName(_))))
            .collect();
        let has_cause = match payload["type"].as_str() {
            Some("connect" | "badge") => texts.is_empty(),
            _ if texts.is_empty() => self.model.may_wake(to),
            _ => texts.iter().all(|secret| secret.is_some_and(|secret| secret.notified.contains(&to))),
        };
        require(has_cause, "a push notification has no permitted cause", detail)?;
        if let Some(badge) = payload["message-count"].as_u64() {
            let unread = self.possible_badges(to, &tokens);
            require(unread.contains(&badge), "a badge is wrong", || {
                format!("{} instead of {unread:?}", detail())
            })?;
        }
        Ok(tokens)
    }

    /// The push service of an app is a third party. It learns neither what was written nor by whom.
    fn check_app_server_push(&self, to: Person, xml: &str) -> Result<(), Violation> {
        let detail = || format!("the push service of {:?} got {xml}", to.phone());
        require(self.model.has_push(to), "a device without access gets a push notification", detail)?;
        let names_sender = Person::ALL.into_iter().any(|person| person != to && xml.contains(person.jid()));
        let has_token = Token::find_all(xml).next().is_some();
        require(!has_token && !names_sender, "a push service learns a token or a sender", detail)
    }

    /// A badge has the count of the moment at which it is sent, which can be between the steps of an action. The
    /// notification of the action's own message has to count that message.
    fn possible_badges(&self, to: Person, tokens: &[Token]) -> RangeInclusive<u64> {
        let after = self.model.unread(to, None);
        match self.unread_before.get(&to) {
            Some(before) if !tokens.contains(&self.token) => {
                let least = u64::min(*before.start(), *after.start());
                let most = u64::max(*before.end(), *after.end());
                least..=most
            }
            _ => after,
        }
    }

    fn check_webhook(&self, domain: Domain, event: &Value) -> Result<Vec<Token>, Violation> {
        let data = &event["data"];
        let text = data.to_string();
        let kind = event["type"].as_str().unwrap();
        let detail = || format!("the webhook of {domain:?} got {kind} {text}");
        let account = data["account"].as_str().and_then(Person::from_jid);
        let room = data["room"].as_str().and_then(Room::from_jid);
        let absent = data["absent"].as_array().into_iter().flatten();
        let absent: Vec<Person> = absent.filter_map(|jid| Person::from_jid(jid.as_str()?)).collect();
        let mut tokens: Vec<Token> = Token::find_all(&text).collect();
        tokens.dedup();
        if tokens.is_empty() && kind == "message.offline" {
            require(
                account.is_some_and(|account| self.model.may_have_missed(account)),
                "a webhook event has no permitted cause",
                detail,
            )?;
        }
        for token in &tokens {
            let Some(secret) = self.model.secret(*token) else {
                return Err(Violation { rule: "a webhook event reveals a token", detail: detail() });
            };
            let is_of = |person: Person| person.domain() == domain;
            let is_in_room = secret.is_sent && room.is_some_and(|room| secret.place == Place::Room(room));
            let is_own_room = room.is_some_and(|room| room.host() == domain);
            let is_allowed = match (kind, account, secret.place) {
                ("message.sent", Some(account), _) => {
                    is_of(account) && secret.author == Some(account) && secret.is_sent
                }
                ("message.received", Some(account), _) => is_of(account) && secret.keepers.contains(&account),
                ("message.offline", Some(account), _) => is_of(account) && secret.notified.contains(&account),
                ("contact.requested", Some(account), _) => {
                    is_of(account) && secret.readers.contains(&account)
                }
                ("room.message" | "room.subject", ..) => is_in_room && is_own_room,
                ("room.message.offline", ..) => {
                    is_in_room
                        && (is_own_room || absent.iter().copied().all(is_of))
                        && absent.iter().all(|person| secret.absent.contains(person))
                }
                ("room.message.missed", Some(account), _) => {
                    is_in_room && is_of(account) && secret.missed.contains(&account)
                }
                ("item.published" | "pep.published", _, Place::Node(node)) => {
                    is_of(node.owner) && secret.is_sent
                }
                _ => false,
            };
            require(is_allowed, "a webhook event reveals a token", detail)?;
            let hides_author = !secret.is_anonymous || data["author"].is_null();
            require(hides_author, "a room reveals a real JID", detail)?;
        }
        Ok(tokens)
    }

    /// Compares the unread count under each address of a chat list.
    fn check_unread_counts(&self, account: Person, outputs: &[Output]) -> Result<(), Violation> {
        let mut addresses = BTreeSet::new();
        let mut counts: BTreeMap<ChatWith, u64> = ChatWith::listed().map(|with| (with, 0)).collect();
        for (address, unread) in outputs.iter().flat_map(chat_entries) {
            require(addresses.insert(address), "a chat is listed twice", || {
                format!("{account:?} has {address} twice")
            })?;
            *counts.entry(ChatWith::from_address(address)).or_default() += unread;
        }
        for (with, count) in counts {
            let unread = self.model.unread(account, Some(with));
            require(unread.contains(&count), "an unread count is wrong", || {
                format!("{account:?} has {count} unread with {with:?}, instead of {unread:?}")
            })?;
        }
        Ok(())
    }

    /// Checks that no device gets a room's new message twice. A mention is forwarded in addition.
    fn check_duplicates(&self, outputs: &[Output]) -> Result<(), Violation> {
        let is_in_room =
            self.model.secret(self.token).is_some_and(|secret| matches!(secret.place, Place::Room(_)));
        if !is_in_room || matches!(self.action, Action::Mention { .. }) {
            return Ok(());
        }
        let mut devices = BTreeSet::new();
        for output in outputs {
            if let Output::Stanza { to, xml } = output
                && Token::find_all(xml).any(|token| token == self.token)
            {
                require(devices.insert(*to), "a device gets a message twice", || {
                    format!("{to:?} got again {xml}")
                })?;
            }
        }
        Ok(())
    }
}

/// The address and the unread count of each chat in an output.
fn chat_entries(output: &Output) -> Vec<(&str, u64)> {
    match output {
        Output::Api(list) => {
            let chats = list["chats"].as_array().into_iter().flatten();
            chats.map(|chat| (chat["with"].as_str().unwrap(), chat["unread"].as_u64().unwrap())).collect()
        }
        Output::Stanza { xml, .. } => {
            let entries = xml.split("<entry xmlns='urn:xmpp:inbox:1'").skip(1);
            entries
                .map(|entry| {
                    (attribute(entry, "jid").unwrap(), attribute(entry, "unread").unwrap().parse().unwrap())
                })
                .collect()
        }
        _ => Vec::new(),
    }
}

/// The room that tells a client with this stanza that it is no occupant any more.
pub(crate) fn removal_from(xml: &str) -> Option<Room> {
    let head = xml.strip_prefix("<presence")?.split_once('>')?.0;
    let is_removal =
        head.contains(" type='unavailable'") && xml.contains("code='110'") && !xml.contains("code='303'");
    if is_removal { Room::from_jid(attribute(head, "from")?.split('/').next()?) } else { None }
}

/// The value of the first attribute with this name.
fn attribute<'a>(xml: &'a str, name: &str) -> Option<&'a str> {
    xml.split_once(&format!(" {name}='"))?.1.split('\'').next()
}
