//! XEP-0425 Moderated Message Retraction, version 0.3.0, and the part of a room in XEP-0424 Message Retraction,
//! version 0.4.2. In the log, a tombstone with the same id takes the place of a retracted message. Clients that enter
//! later no longer see the message. The retraction is itself a message in the log, so clients that were offline are
//! notified too. The room also understands and sends the elements of XEP-0425 version 0.2.1.

use super::corrections;
use super::groupchat::is_subject;
use crate::archive::aliases;
use crate::mail::entry::{Entry, Way};
use crate::protocol::is_internal;
use crate::room::requests::Request;
use crate::room::rights::Role;
use crate::room::{Due, Room};
use crate::stanza::answer::{Answer, Answered};
use crate::stanza::xep_0203_delay::timestamp;
use stentor_engine::{Ask, Effects, LogId, Now, Query, Reply, Rows, Write};
use stentor_xml::{Element, ElementBuilder, Node};
use stentor_xmpp::{BareJid, Condition, Jid, MessageType, Stanza, StanzaError, ns};

/// The namespace of moderation in version 0.2.1 of XEP-0425. There, an element of this namespace contains the
/// retraction.
pub(crate) const MODERATE_BEFORE: &str = "urn:xmpp:message-moderate:0";
const RETRACT_BEFORE: &str = "urn:xmpp:message-retract:0";
pub(crate) const FASTEN: &str = "urn:xmpp:fasten:0";
/// Retractions that wait for the store.
const WAITING_MAX: usize = 256;

/// The person who retracts a message.
#[derive(Debug)]
enum By {
    /// Its author, with the id of the retraction.
    Author(BareJid, Option<String>),
    /// A moderator or an operator, with the request.
    Moderator(Stanza, Option<Ask>),
}

/// The retraction of a message by somebody else than its author.
#[derive(Debug)]
pub(crate) struct Moderation {
    /// The id by which clients know the message.
    pub name: String,
    /// The moderator's own address, or the room's if an operator retracts the message.
    pub person: BareJid,
    /// The moderator's address in the room, and occupant id.
    pub by: Option<(String, String)>,
    pub reason: Option<String>,
}

/// A retraction that waits until the store has read the message.
#[derive(Debug)]
pub(crate) struct Retraction {
    id: LogId,
    by: By,
    /// Somebody else has retracted the message in the meantime.
    is_late: bool,
}

impl Room {
    /// Checks that a further retraction can wait.
    pub(crate) fn check_retractions(&self) -> Result<(), StanzaError> {
        let is_retraction = |due: &Due| matches!(due, Due::Retraction(_));
        self.questions.check(is_retraction, "retractions that wait in a room", WAITING_MAX)
    }

    /// A moderator asks for the retraction of a message (3).
    pub(crate) fn moderate(&mut self, request: Request<'_>, effects: &mut Effects) -> Answered {
        let Request { stanza, from, payload, .. } = request;
        let occupant = from.to_full().and_then(|from| self.occupants.of(&from));
        if occupant.is_none_or(|occupant| occupant.role != Role::Moderator) {
            return Err(Condition::Forbidden.into());
        }
        let retracts = |it: Node<'_>| it.is("retract", ns::RETRACT) || it.is("retract", RETRACT_BEFORE);
        if !moderation(payload).children().any(retracts) {
            return Err(Condition::FeatureNotImplemented.into());
        }
        let id = payload.attribute("id").ok_or(Condition::ItemNotFound)?;
        self.check_retractions()?;
        self.retract_named(id, By::Moderator(stanza.clone(), None), effects)?;
        Ok(Answer::Itself)
    }

    /// An operator asks for the same.
    pub(crate) fn moderate_for(&mut self, ask: Ask, request: Stanza, effects: &mut Effects) {
        let id = request.payload().and_then(|it| it.attribute("id").map(str::to_owned)).unwrap_or_default();
        if self.check_retractions().is_err() {
            effects.reply(ask, Reply::Failed);
        } else if self.retract_named(&id, By::Moderator(request, Some(ask)), effects).is_err() {
            effects.reply(ask, Reply::NotFound);
        }
    }

    fn answer_moderator(&self, by: &By, done: Result<(), Condition>, effects: &mut Effects) {
        match by {
            By::Moderator(_, Some(ask)) => {
                effects.reply(*ask, done.map_or(Reply::NotFound, |()| Reply::Done))
            }
            By::Moderator(request, None) => {
                self.hosts.answer(request, done.map(|()| Answer::Done).map_err(Into::into), effects);
            }
            By::Author(..) => {}
        }
    }

    /// Handles a message that may retract an earlier one of the same person.
    pub(crate) fn retracts_own(&mut self, person: &BareJid, stanza: &Stanza, effects: &mut Effects) {
        let Some(retract) = stanza.child("retract", ns::RETRACT) else { return };
        let Some(id) = retract.attribute("id") else { return };
        // It fails only for an id that no message has.
        let _ =
            self.retract_named(id, By::Author(person.clone(), stanza.id().map(ToOwned::to_owned)), effects);
    }

    /// Finds the message that clients know by this id. That of an imported message is looked up first.
    fn retract_named(&mut self, name: &str, by: By, effects: &mut Effects) -> Result<(), Condition> {
        if let Some(id) = self.ids.parse(name) {
            return self.retract(id, by, effects);
        } else if self.imported.is_none() || !aliases::is_valid(name) {
            return Err(Condition::ItemNotFound);
        }
        self.wait_for(vec![aliases::query(vec![name.into()])], LogId(0), by, effects);
        Ok(())
    }

    fn wait_for(&mut self, queries: Vec<Query>, id: LogId, by: By, effects: &mut Effects) {
        let retraction = Box::new(Retraction { id, by, is_late: false });
        self.questions.ask(Due::Retraction(retraction), queries, effects);
    }

    /// Asks the store for the message. The caller has checked that there is room to wait.
    fn retract(&mut self, id: LogId, by: By, effects: &mut Effects) -> Result<(), Condition> {
        id.0.checked_sub(1).ok_or(Condition::ItemNotFound)?;
        self.wait_for(vec![query(id)], id, by, effects);
        Ok(())
    }

    /// Continues with the message that the store has read.
    pub(crate) fn retraction_goes_on(
        &mut self,
        now: Now,
        retraction: Retraction,
        rows: &[Rows],
        effects: &mut Effects,
    ) {
        let Retraction { id, by, is_late } = retraction;
        if let [Rows::Records(aliases)] = rows
            && let Some(id) = aliases.first().and_then(aliases::entry_in)
        {
            return self.wait_for(vec![query(id)], id, by, effects);
        }
        let row = match rows {
            [Rows::Log(rows), ..] => rows.first().filter(|row| row.id == id),
            _ => None,
        };
        let entry = row.and_then(|row| Entry::parse(&row.value).ok());
        let said = entry.filter(|entry| matches!(entry.way, Way::Said(_)));
        if said.as_ref().is_some_and(|said| is_late || said.stanza.has_child("retracted", ns::RETRACT)) {
            // The tombstone keeps the first retraction, with its reason.
            return self.answer_moderator(&by, Ok(()), effects);
        }
        // XEP-0424 5: people can only retract their own messages.
        let said = said
            .filter(|said| !matches!(&by, By::Author(person, _) if said.way != Way::Said(person.clone())));
        let versions = match (&said, rows) {
            (Some(said), [_]) => {
                let queries = [query(id)].into_iter().chain(corrections::queries(id, said));
                return self.wait_for(queries.collect(), id, by, effects);
            }
            (Some(said), [_, around @ ..]) => corrections::versions(said, around),
            _ => Vec::new(),
        };
        match by {
            By::Author(_, retraction) => {
                if let Some(said) = said {
                    let retracted = ElementBuilder::new("retracted", ns::RETRACT);
                    let retracted = retracted.attr("stamp", timestamp(now.unix));
                    let retracted = retracted.attr("id", retraction.unwrap_or_default()).build();
                    for (id, said) in [(id, said)].into_iter().chain(versions) {
                        self.entomb(id, said, &retracted, effects);
                    }
                }
            }
            By::Moderator(ref request, ask) => {
                let done = said.ok_or(Condition::ItemNotFound);
                let done = done.and_then(|said| Ok((said, self.moderation_in(request, ask.is_some())?)));
                let done = done.map(|(said, moderation)| {
                    let retracted = self.moderated(now, id, said, &moderation, effects);
                    versions.into_iter().for_each(|(id, said)| self.entomb(id, said, &retracted, effects));
                });
                self.answer_moderator(&by, done, effects);
            }
        }
    }

    /// The moderation that a request asks for.
    fn moderation_in(&self, request: &Stanza, is_operator: bool) -> Result<Moderation, Condition> {
        let payload = request.payload().ok_or(Condition::BadRequest)?;
        let moderator = request.from().and_then(Jid::to_full);
        let moderator = moderator.and_then(|from| self.occupants.of(&from));
        (moderator.is_some() || is_operator).then_some(()).ok_or(Condition::Forbidden)?;
        let reason = moderation(&payload).children().find(|child| child.name() == "reason");
        Ok(Moderation {
            name: payload.attribute("id").unwrap_or_default().to_owned(),
            person: moderator.map_or_else(|| self.jid.clone(), |it| it.person()),
            by: moderator.map(|it| (it.address.to_string(), it.id.to_string())),
            reason: reason.map(|reason| reason.text()),
        })
    }

    /// Retracts a message, and announces that to everybody. Returns the content of its tombstone.
    pub(crate) fn moderated(
        &mut self,
        now: Now,
        id: LogId,
        said: Entry,
        moderation: &Moderation,
        effects: &mut Effects,
    ) -> Element {
        let Moderation { name: retracted_id, person, by, reason } = moderation;
        let address = by.as_ref().map_or(person.as_str(), |(address, _)| address).to_owned();
        let about = |element: ElementBuilder| {
            let element = element.open("moderated", ns::MODERATE).attr("by", &address);
            let occupant = |element: ElementBuilder, (_, id): &(String, String)| {
                element.open("occupant-id", ns::OCCUPANT_ID).attr("id", id).close()
            };
            let element = by.iter().fold(element, occupant).close();
            match reason {
                Some(reason) => element.open("reason", ns::RETRACT).text(reason).close().build(),
                None => element.build(),
            }
        };
        let own_id = self.mail.next_id(now.unix);
        let name = format!("retraction-{}", self.ids.text(own_id));
        let retract = ElementBuilder::new("retract", ns::RETRACT);
        let retract = about(retract.attr("id", retracted_id));
        let retracted = ElementBuilder::new("retracted", ns::RETRACT).attr("stamp", timestamp(now.unix));
        let retracted = about(retracted.attr("id", &name));
        let mut stanza = self.empty_message();
        stanza.set_id(Some(&name));
        stanza.push(&retract);
        let before = ElementBuilder::new("apply-to", FASTEN).attr("id", retracted_id);
        let before = before.open("moderated", MODERATE_BEFORE).attr("by", &address);
        let before = before.open("retract", RETRACT_BEFORE).close();
        let before = match reason {
            Some(reason) => before.open("reason", MODERATE_BEFORE).text(reason).close(),
            None => before,
        };
        stanza.push(&before.close().build());
        self.entomb(id, said, &retracted, effects);
        self.publish(now, own_id, person, stanza, effects);
        retracted
    }

    /// Replaces a message by a tombstone, which has its author, its time, and the retraction.
    pub(crate) fn entomb(&mut self, id: LogId, said: Entry, retracted: &Element, effects: &mut Effects) {
        let mut stanza = Stanza::message(MessageType::Groupchat);
        stanza.set_from(said.stanza.from().cloned());
        stanza.set_id(said.stanza.id());
        if let Some(author) = said.stanza.child("occupant-id", ns::OCCUPANT_ID) {
            stanza.push(&author);
        }
        stanza.push(retracted);
        let own = said.stanza.children().filter(|child| is_internal(child.namespace));
        own.for_each(|child| stanza.push(&said.stanza.element(child)));
        self.recent.remove(id);
        if is_subject(&said.stanza) && self.subject.take_if(|subject| subject.at == said.at).is_some() {
            self.put_subject(effects);
        }
        for due in self.questions.iter_mut() {
            if let Due::Retraction(other) = due {
                other.is_late |= other.id == id;
            }
        }
        let value = Entry { stanza, ..said }.to_bytes();
        effects.write(Write::Amend { id, value: Some(value) });
    }
}

/// The question for the message with this id.
fn query(id: LogId) -> Query {
    Query::LogAfter { after: LogId(id.0.saturating_sub(1)), limit: 1 }
}

/// The element of a request that describes the moderation: the payload itself, or its child in the older version.
fn moderation(payload: &Element) -> Node<'_> {
    payload.root().child("moderate", MODERATE_BEFORE).unwrap_or_else(|| payload.root())
}
