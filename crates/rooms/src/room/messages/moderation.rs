//! XEP-0425 Moderated Message Retraction, version 0.3.0, and the part of a room in XEP-0424 Message Retraction,
//! version 0.4.2. In the log, a tombstone with the same id takes the place of a retracted message. Clients that enter
//! later no longer see the message. The retraction is itself a message in the log, so clients that were offline are
//! notified too. The room also understands and sends the elements of XEP-0425 version 0.2.1.

use crate::room::requests::RoomRequest;
use crate::room::{Room, RoomFact, RoomQuery};
use stentor_engine::{CommandReply, Effects, LogId, Now, QueryResult, RequestId, StoreQuery, StoreWrite};
use stentor_entity_core::archive::aliases;
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry};
use stentor_entity_core::delivery::id_timestamp;
use stentor_entity_core::protocol::InternalElement;
use stentor_entity_core::protocol::occupant_session::without_signals;
use stentor_entity_core::protocol::rooms::{PredecessorRemoval, PreviousMessageId};
use stentor_entity_core::room_model::versions::{occupant_id, other_versions, version_queries};
use stentor_entity_core::room_model::{OccupantRole, has_content, is_subject};
use stentor_entity_core::stanza::message_kind::{MessageKind, MessageRelation};
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0203_delay::timestamp;
use stentor_xml::{Element, ElementBuilder, ElementRef};
use stentor_xmpp::{BareJid, MessageType, Stanza, StanzaCondition, StanzaError, ns};

/// The namespace of moderation in version 0.2.1 of XEP-0425. There, an element of this namespace contains the
/// retraction.
pub(crate) const LEGACY_MODERATE_NS: &str = "urn:xmpp:message-moderate:0";
const LEGACY_RETRACT_NS: &str = "urn:xmpp:message-retract:0";
pub(crate) const FASTEN_NS: &str = "urn:xmpp:fasten:0";
/// Retractions that wait for the store.
const PENDING_MAX: usize = 256;

/// The person who retracts a message.
#[derive(Debug)]
enum RetractionActor {
    /// Its author. `predecessor` is when an earlier account with the same name was removed.
    Author { user: BareJid, retraction_id: Option<String>, predecessor: Option<u64> },
    /// A moderator or an operator, with the request.
    Moderator(Stanza, Option<RequestId>),
}

/// The retraction of a message by somebody else than its author.
#[derive(Debug)]
pub(crate) struct ModerationRequest {
    /// The id by which clients know the message.
    pub message_id: String,
    /// The moderator's own address, or the room's if an operator retracts the message.
    pub user: BareJid,
    /// The moderator's address in the room, and occupant id.
    pub by: Option<(String, String)>,
    pub reason: Option<String>,
}

/// A retraction that waits until the store has read the message.
#[derive(Debug)]
pub(crate) struct PendingRetraction {
    id: LogId,
    by: RetractionActor,
    /// Somebody else has retracted the message in the meantime.
    is_late: bool,
    /// The occupant id of the message's author, while the store searches the other versions for a moderator.
    moderated_author: Option<String>,
}

impl PendingRetraction {
    fn new(id: LogId, by: RetractionActor) -> Self {
        Self { id, by, is_late: false, moderated_author: None }
    }
}

impl Room {
    /// Checks the limit of pending retractions.
    pub(crate) fn check_retractions(&self) -> Result<(), StanzaError> {
        let is_retraction = |room_query: &RoomQuery| matches!(room_query, RoomQuery::Retraction(_));
        self.queries.check_limit(is_retraction, "pending retractions in a room", PENDING_MAX)
    }

    /// True while the store searches the versions of a moderated message by this author. It would miss a new one.
    pub(super) fn is_being_moderated(&self, author: &str) -> bool {
        self.queries.iter().any(|room_query| match room_query {
            RoomQuery::Retraction(retraction) => retraction.moderated_author.as_deref() == Some(author),
            _ => false,
        })
    }

    /// A moderator asks for the retraction of a message (3).
    pub(crate) fn moderate(&mut self, request: RoomRequest<'_>, effects: &mut Effects) -> IqResult {
        let RoomRequest { stanza, from, payload, .. } = request;
        if self.privileges_of(from).role != OccupantRole::Moderator {
            return Err(StanzaCondition::Forbidden.into());
        }
        let retracts = |child: ElementRef<'_>| {
            child.is("retract", ns::RETRACT) || child.is("retract", LEGACY_RETRACT_NS)
        };
        if !moderation(payload).children().any(retracts) {
            return Err(StanzaCondition::FeatureNotImplemented.into());
        }
        let id = payload.attribute("id").ok_or(StanzaCondition::ItemNotFound)?;
        self.check_retractions()?;
        self.retract_by_id(id, RetractionActor::Moderator(stanza.clone(), None), effects)?;
        Ok(IqResponse::Deferred)
    }

    /// An operator requests the retraction of a message.
    pub(crate) fn moderate_as_operator(
        &mut self,
        request_id: RequestId,
        request: Stanza,
        effects: &mut Effects,
    ) {
        let id = request
            .payload()
            .and_then(|payload| payload.attribute("id").map(str::to_owned))
            .unwrap_or_default();
        if self.check_retractions().is_err() {
            effects.reply(request_id, CommandReply::Failed);
        } else if self
            .retract_by_id(&id, RetractionActor::Moderator(request, Some(request_id)), effects)
            .is_err()
        {
            effects.reply(request_id, CommandReply::NotFound);
        }
    }

    fn respond_to_moderator(
        &self,
        actor: &RetractionActor,
        result: Result<(), StanzaCondition>,
        effects: &mut Effects,
    ) {
        match actor {
            RetractionActor::Moderator(_, Some(request_id)) => {
                effects.reply(*request_id, result.map_or(CommandReply::NotFound, |()| CommandReply::Done))
            }
            RetractionActor::Moderator(request, None) => {
                self.hosts.respond(request, result.map(|()| IqResponse::Empty).map_err(Into::into), effects);
            }
            RetractionActor::Author { .. } => {}
        }
    }

    /// Refuses a retraction of a message from the time of an earlier account with the sender's name. Both have the same
    /// occupant id, so clients would apply it. Returns when that account was removed, if there was one.
    pub(super) fn check_predecessor(&self, retraction: &Stanza) -> Result<Option<u64>, StanzaError> {
        let Some(PredecessorRemoval { at }) = PredecessorRemoval::from_stanza(retraction) else {
            return Ok(None);
        };
        let retract = retraction.child("retract", ns::RETRACT);
        let id = retract.and_then(|retract| self.ids.decode(retract.attribute("id")?));
        if id.is_some_and(|id| id_timestamp(id) > at) {
            return Ok(Some(at));
        }
        let text = "You can only retract messages that were written with your present account.";
        Err(StanzaError::new(StanzaCondition::Forbidden).with_text(text))
    }

    /// Handles a message that may retract an earlier one of the same person.
    pub(crate) fn handle_self_retraction(
        &mut self,
        user: &BareJid,
        predecessor: Option<u64>,
        stanza: &Stanza,
        effects: &mut Effects,
    ) {
        let Some(retract) = stanza.child("retract", ns::RETRACT) else { return };
        let Some(id) = retract.attribute("id") else { return };
        let retraction_id = stanza.id().map(ToOwned::to_owned);
        let actor = RetractionActor::Author { user: user.clone(), retraction_id, predecessor };
        // It fails only for an id that no message has.
        let _ = self.retract_by_id(id, actor, effects);
    }

    /// Retracts the message that clients know by this id. The id of an imported message is looked up first.
    fn retract_by_id(
        &mut self,
        name: &str,
        actor: RetractionActor,
        effects: &mut Effects,
    ) -> Result<(), StanzaCondition> {
        if let Some(id) = self.ids.decode(name) {
            return self.retract(id, actor, effects);
        } else if self.imported.is_none() || !aliases::is_valid(name) {
            return Err(StanzaCondition::ItemNotFound);
        }
        self.query_for_retraction(
            vec![aliases::query(vec![name.into()])],
            PendingRetraction::new(LogId(0), actor),
            effects,
        );
        Ok(())
    }

    fn query_for_retraction(
        &mut self,
        queries: Vec<StoreQuery>,
        retraction: PendingRetraction,
        effects: &mut Effects,
    ) {
        self.queries.query(RoomQuery::Retraction(Box::new(retraction)), queries, effects);
    }

    /// Queries the store for the message. The caller has checked the limit of pending retractions.
    fn retract(
        &mut self,
        id: LogId,
        actor: RetractionActor,
        effects: &mut Effects,
    ) -> Result<(), StanzaCondition> {
        if id.0 == 0 {
            return Err(StanzaCondition::ItemNotFound);
        }
        self.query_for_retraction(vec![query(id)], PendingRetraction::new(id, actor), effects);
        Ok(())
    }

    /// Continues with the message that the store has read.
    pub(crate) fn resume_retraction(
        &mut self,
        now: Now,
        retraction: PendingRetraction,
        query_result: &[QueryResult],
        effects: &mut Effects,
    ) {
        let PendingRetraction { id, by: actor, is_late, .. } = retraction;
        if let [QueryResult::Records(aliases)] = query_result
            && let Some(id) = aliases.first().and_then(aliases::parse_entry_id)
        {
            self.query_for_retraction(vec![query(id)], PendingRetraction::new(id, actor), effects);
            return;
        }
        let row = match query_result {
            [QueryResult::Log(query_result), ..] => query_result.first().filter(|row| row.id == id),
            _ => None,
        };
        let entry = row.and_then(|row| LogEntry::from_row(row).ok());
        let message = entry.filter(|entry| matches!(entry.direction, EntryDirection::Groupchat(_)));
        if message
            .as_ref()
            .is_some_and(|message| is_late || message.stanza.has_child("retracted", ns::RETRACT))
        {
            // The tombstone keeps the first retraction, with its reason.
            self.respond_to_moderator(&actor, Ok(()), effects);
            return;
        }
        // XEP-0424 5: people can only retract their own messages.
        let message = message.filter(|message| match &actor {
            RetractionActor::Author { user, .. } => self.is_author(user, message),
            RetractionActor::Moderator(..) => true,
        });
        let versions = match (&message, query_result) {
            (Some(message), [_]) => {
                let queries = [query(id)].into_iter().chain(version_queries(id, message));
                let is_moderation = matches!(actor, RetractionActor::Moderator(..));
                let moderated_author = occupant_id(&message.stanza).filter(|_| is_moderation);
                let retraction = PendingRetraction { moderated_author, ..PendingRetraction::new(id, actor) };
                self.query_for_retraction(queries.collect(), retraction, effects);
                return;
            }
            (Some(message), [_, around @ ..]) => other_versions(message, around),
            _ => Vec::new(),
        };
        match actor {
            RetractionActor::Author { retraction_id, predecessor, .. } => {
                if let Some(message) = message {
                    let retracted = ElementBuilder::new("retracted", ns::RETRACT);
                    let retracted = retracted.attr("stamp", timestamp(now.unix));
                    let retracted = retracted.attr("id", retraction_id.unwrap_or_default()).build();
                    // A correction can name a message of an earlier account with the same name.
                    let own = versions.into_iter().filter(|(id, _)| Some(id_timestamp(*id)) > predecessor);
                    for (id, message) in [(id, message)].into_iter().chain(own) {
                        self.replace_with_tombstone(now, id, message, &retracted, effects);
                    }
                }
            }
            RetractionActor::Moderator(ref request, request_id) => {
                let result = message.ok_or(StanzaCondition::ItemNotFound);
                let result = result
                    .and_then(|message| Ok((message, self.parse_moderation(request, request_id.is_some())?)));
                let result = match result {
                    Ok((message, moderation)) => {
                        let retracted = self.apply_moderation(now, id, message, &moderation, effects);
                        for (id, message) in versions {
                            self.replace_with_tombstone(now, id, message, &retracted, effects);
                        }
                        Ok(())
                    }
                    Err(condition) => Err(condition),
                };
                self.respond_to_moderator(&actor, result, effects);
            }
        }
    }

    /// The moderation that a request asks for.
    fn parse_moderation(
        &self,
        request: &Stanza,
        is_operator: bool,
    ) -> Result<ModerationRequest, StanzaCondition> {
        let payload = request.payload().ok_or(StanzaCondition::BadRequest)?;
        let moderator = request.from().and_then(|from| self.participant(from));
        if moderator.is_none() && !is_operator {
            return Err(StanzaCondition::Forbidden);
        }
        let reason = moderation(&payload).children().find(|child| child.name() == "reason");
        Ok(ModerationRequest {
            message_id: payload.attribute("id").unwrap_or_default().to_owned(),
            user: moderator.as_ref().map_or(&self.jid, |moderator| &moderator.user).clone(),
            by: moderator.map(|moderator| (moderator.address.to_string(), moderator.id.to_string())),
            reason: reason.map(|reason| reason.text()),
        })
    }

    /// Retracts a message, and announces that to everybody. Returns the content of its tombstone.
    pub(crate) fn apply_moderation(
        &mut self,
        now: Now,
        id: LogId,
        message: LogEntry,
        moderation: &ModerationRequest,
        effects: &mut Effects,
    ) -> Element {
        let ModerationRequest { message_id: retracted_id, user, by, reason } = moderation;
        let address = by.as_ref().map_or(user.as_str(), |(address, _)| address).to_owned();
        let about = |element: ElementBuilder| {
            let element = element.open("moderated", ns::MODERATE).attr("by", &address);
            let element = match by {
                Some((_, id)) => element.open("occupant-id", ns::OCCUPANT_ID).attr("id", id).close(),
                None => element,
            };
            let element = element.close();
            match reason {
                Some(reason) => element.open("reason", ns::RETRACT).text(reason).close().build(),
                None => element.build(),
            }
        };
        let own_id = self.delivery.next_id(now.unix);
        let message_id = format!("retraction-{}", self.ids.encode(own_id));
        let retract = ElementBuilder::new("retract", ns::RETRACT);
        let retract = about(retract.attr("id", retracted_id));
        let retracted = ElementBuilder::new("retracted", ns::RETRACT).attr("stamp", timestamp(now.unix));
        let retracted = about(retracted.attr("id", &message_id));
        let mut stanza = self.empty_message();
        stanza.set_id(Some(&message_id));
        stanza.push(&retract);
        let legacy = ElementBuilder::new("apply-to", FASTEN_NS).attr("id", retracted_id);
        let legacy = legacy.open("moderated", LEGACY_MODERATE_NS).attr("by", &address);
        let legacy = legacy.open("retract", LEGACY_RETRACT_NS).close();
        let legacy = match reason {
            Some(reason) => legacy.open("reason", LEGACY_MODERATE_NS).text(reason).close(),
            None => legacy,
        };
        stanza.push(&legacy.close().build());
        self.replace_with_tombstone(now, id, message, &retracted, effects);
        self.publish(now, own_id, user, stanza, effects);
        retracted
    }

    /// Replaces a message by a tombstone, which has its author, its time, and the retraction.
    pub(crate) fn replace_with_tombstone(
        &mut self,
        now: Now,
        id: LogId,
        message: LogEntry,
        retracted: &Element,
        effects: &mut Effects,
    ) {
        self.withdraw_message(now, id, &message, effects);
        let stanza = tombstone(&message.stanza, retracted);
        self.log.moderated.record(id, &stanza);
        let value = LogEntry { stanza, ..message }.to_bytes();
        effects.write(StoreWrite::Amend { id, value: Some(value) });
    }

    /// Removes the subject. Apps keep showing it after a retraction of its message, so they get an empty one (XEP-0045 8.1).
    pub(super) fn remove_subject(&mut self, effects: &mut Effects) {
        self.subject = None;
        self.put_subject(effects);
        let empty = self.subject_message();
        self.send_to_all(&empty, effects);
    }

    /// Removes a message from everything but the log, in which the caller replaces it.
    pub(super) fn withdraw_message(
        &mut self,
        now: Now,
        id: LogId,
        message: &LogEntry,
        effects: &mut Effects,
    ) {
        self.emit_fact(now, RoomFact::Retracted { id, message: &message.stanza }, effects);
        self.history.remove(id);
        if is_subject(&message.stanza)
            && self.subject.as_ref().is_some_and(|subject| subject.at == message.at)
        {
            self.remove_subject(effects);
        }
        for room_query in self.queries.iter_mut() {
            if let RoomQuery::Retraction(other) = room_query {
                other.is_late |= other.id == id;
            }
        }
    }
}

/// True if a stored message has something that people read, and is no tombstone.
pub(super) fn is_retractable(message: &Stanza) -> bool {
    !message.has_child("retracted", ns::RETRACT) && has_content(&without_signals(message))
}

/// True if apps show a stored message or tombstone by itself, and not as a part of another message.
fn is_shown(message: &Stanza) -> bool {
    let is_about_another = matches!(
        MessageRelation::of(message).kind,
        MessageKind::Marker | MessageKind::Receipt | MessageKind::Reaction | MessageKind::Retraction
    );
    !is_about_another && has_content(&without_signals(message))
}

/// The tombstone of a stored message: its author, its id, its place in the log, and the element `retracted`. Apps show
/// that element as a removed message, so it is left out where they have shown none.
pub(super) fn tombstone(message: &Stanza, retracted: &Element) -> Stanza {
    let mut stanza = Stanza::message(MessageType::Groupchat);
    stanza.set_from(message.from().cloned());
    stanza.set_id(message.id());
    if let Some(author) = message.child("occupant-id", ns::OCCUPANT_ID) {
        stanza.push(&author);
    }
    if is_shown(message) {
        stanza.push(retracted);
    }
    if let Some(previous) = PreviousMessageId::from_stanza(message) {
        stanza.push(&previous.to_element());
    }
    stanza
}

/// The element of a tombstone that names neither a moderator nor a reason.
pub(super) fn anonymous_moderation(stamp: &str) -> Element {
    let retracted = ElementBuilder::new("retracted", ns::RETRACT).attr("stamp", stamp);
    retracted.open("moderated", ns::MODERATE).build()
}

/// The query for the message with this id.
fn query(id: LogId) -> StoreQuery {
    StoreQuery::LogAfter { after: LogId(id.0.saturating_sub(1)), limit: 1 }
}

/// The element of a request that describes the moderation: the payload itself, or its child in the older version.
fn moderation(payload: &Element) -> ElementRef<'_> {
    payload.root().child("moderate", LEGACY_MODERATE_NS).unwrap_or_else(|| payload.root())
}
