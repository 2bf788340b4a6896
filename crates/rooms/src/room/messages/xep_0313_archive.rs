//! XEP-0313 Message Archive Management, version 1.1.3: the messages of a room, for people who may enter it (6.1.2).
//! The archive is the room's log. The history on entering comes from the same log, so a message has the same id in
//! the archive, in the history and live. A retracted message is a tombstone there. Only the bare address of an author
//! is stored, not the client's.

use crate::room::{Room, RoomQuery, RoomRequest, RoomTimer};
use stentor_engine::{CommandReply, Effects, LogId, LogRow, Now, QueryResult, RequestId};
use stentor_entity_core::ArchiveRetention;
use stentor_entity_core::archive::{ArchiveIdCipher, ArchiveQuery, ArchiveSource, ArchiveStep};
use stentor_entity_core::delivery::entry::{EntryDirection, LogEntry, contact};
use stentor_entity_core::protocol::occupant_session::without_signals;
use stentor_entity_core::room_model::OccupantRole;
use stentor_entity_core::stanza::response::{IqResponse, IqResult};
use stentor_entity_core::stanza::xep_0359_stanza_ids::strip_own;
use stentor_entity_core::state::WaitLimits;
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Jid, Stanza, StanzaCondition, StanzaError, ns};

/// Requests that are read from the store at once.
const CONCURRENT_QUERIES_MAX: usize = 32;
/// Requests that wait for their turn. After an outage, everybody in a large room may ask at the same time.
pub(crate) const ARCHIVE_QUEUE_LIMITS: WaitLimits = WaitLimits {
    what: "pending queries in a room",
    count_max: 5_000,
    bytes_max: 16 * 1024 * 1024,
    timeout: 120_000,
    timer: RoomTimer::Parked as u64,
};

/// The archive as one person may see it.
struct RoomArchiveView<'a> {
    room: &'a Room,
    /// The person sees the authors of the messages after this position. `None` if the person sees no authors.
    with_addresses: Option<LogId>,
    hidden_until: LogId,
}

impl ArchiveSource for RoomArchiveView<'_> {
    fn ids(&self) -> &ArchiveIdCipher {
        &self.room.ids
    }

    fn has_aliases(&self) -> bool {
        self.room.imported.is_some()
    }

    fn max_id_skew(&self) -> u64 {
        self.room.delivery.max_id_skew()
    }

    fn hidden_until(&self) -> LogId {
        self.hidden_until
    }

    fn message(&self, row: &LogRow, with: Option<&Jid>) -> Option<Stanza> {
        if row.id <= self.hidden_until {
            return None;
        }
        let entry = LogEntry::from_row(row).ok().filter(|entry| entry.is_archived)?;
        let EntryDirection::Groupchat(user) = &entry.direction else { return None };
        let mut stanza = without_signals(&entry.stanza);
        let room = &self.room.jid;
        let with_address = self.with_addresses.is_some_and(|after| after < row.id);
        // 4.1.1: the author, by the address in the room or by the author's own.
        let is_with = |with: &Jid| match with.to_bare() {
            bare if bare == *room => with.is_bare() || stanza.from() == Some(with),
            bare => with_address && bare == *user,
        };
        if with.is_some_and(|with| !is_with(with)) {
            return None;
        }
        strip_own(&mut stanza, room);
        // An imported message of an unknown author has the room in its place.
        if with_address && user != room && stanza.from().is_some_and(|from| !from.is_bare()) {
            let item = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
            let item = item.attr("affiliation", self.room.members.effective(user).name());
            stanza.push(&item.attr("jid", user.as_str()).close().build());
        }
        Some(stanza)
    }

    /// Occupants also get the ids of messages that ask not to be archived, and continue from the last id that they got.
    fn is_position(&self, row: &LogRow) -> bool {
        LogEntry::from_row(row).is_ok_and(|entry| matches!(entry.direction, EntryDirection::Groupchat(_)))
    }

    fn contact(&self, with: &Jid) -> Result<Option<Box<str>>, StanzaCondition> {
        match with.to_bare() == self.room.jid {
            true => Ok(None),
            false if self.with_addresses.is_some() => Ok(Some(contact(with))),
            false => Err(StanzaCondition::Forbidden),
        }
    }
}

impl Room {
    /// How long messages are kept. The host's limit applies too.
    pub(crate) fn archive_retention(&self) -> ArchiveRetention {
        let host = self.hosts.room_service_host(self.jid.domain()).filter(|host| host.has_archive());
        let host = match host {
            Some(host) if self.config.is_archived => host.archive,
            _ => ArchiveRetention::Off,
        };
        match (host, u32::try_from(self.config.archive_days).unwrap_or(u32::MAX)) {
            (ArchiveRetention::Days(days), own) if own > 0 => ArchiveRetention::Days(days.min(own)),
            (ArchiveRetention::Forever, own) if own > 0 => ArchiveRetention::Days(own),
            (host, _) => host,
        }
    }

    /// Handles a request to the archive.
    pub(crate) fn handle_archive_request(
        &mut self,
        request: RoomRequest<'_>,
        effects: &mut Effects,
    ) -> IqResult {
        if self.archive_retention() == ArchiveRetention::Off {
            return Err(StanzaCondition::ServiceUnavailable.into());
        }
        if !self.may_read(request) {
            return Err(StanzaCondition::Forbidden.into());
        }
        let stanza = request.stanza;
        if self.can_search() {
            self.begin_archive_query(stanza, effects);
        } else {
            self.archive_requests.park_or_refuse(stanza.clone(), &self.hosts, effects);
        }
        Ok(IqResponse::Deferred)
    }

    fn can_search(&self) -> bool {
        self.queries.count(|room_query| matches!(room_query, RoomQuery::Archive(_))) < CONCURRENT_QUERIES_MAX
    }

    fn begin_archive_query(&mut self, stanza: &Stanza, effects: &mut Effects) {
        let step = match (self.archive_view(stanza), stanza.payload()) {
            (Ok(view), Some(payload)) => ArchiveQuery::start(stanza.iq_type(), &payload, &view),
            (Err(condition), _) => Err(condition.into()),
            (_, None) => Err(StanzaCondition::BadRequest.into()),
        };
        self.advance_archive_query(stanza.clone(), step, effects);
    }

    /// Continues a request with the rows that the store has read.
    pub(crate) fn resume_archive_query(
        &mut self,
        (stanza, query): (Stanza, ArchiveQuery),
        query_result: Vec<QueryResult>,
        effects: &mut Effects,
    ) {
        // The sender may have been removed in the meantime.
        let step = self.archive_view(&stanza).map_err(StanzaError::from);
        let step = step.and_then(|view| query.resume(&view, query_result));
        self.advance_archive_query(stanza, step, effects);
        while self.can_search()
            && let Some(stanza) = self.archive_requests.pop_if(|_| true)
        {
            self.begin_archive_query(&stanza, effects);
        }
    }

    fn advance_archive_query(
        &mut self,
        stanza: Stanza,
        step: Result<ArchiveStep, StanzaError>,
        effects: &mut Effects,
    ) {
        let iq_response = match step {
            Ok(ArchiveStep::Query(query, queries)) => {
                self.queries.query(RoomQuery::Archive(Box::new((stanza, query))), queries, effects);
                return;
            }
            Ok(ArchiveStep::Respond(found, payload)) => {
                let room = self.jid.to_jid();
                if let Some(requester) = stanza.from().and_then(Jid::to_full) {
                    for archived in &found {
                        let result = archived.to_message(&room, &requester);
                        let Some(result) = Stanza::from_bytes(&result) else { continue };
                        self.hosts.send(result, effects);
                    }
                }
                Ok(IqResponse::Payload(payload))
            }
            Err(error) => Err(error),
        };
        self.hosts.respond(&stanza, iq_response, effects);
    }

    /// 6.1.2: the archive for the sender of this request, who must be allowed to enter. It does not matter whether
    /// they are in the room.
    fn archive_view(&self, stanza: &Stanza) -> Result<RoomArchiveView<'_>, StanzaCondition> {
        let from = stanza.from().ok_or(StanzaCondition::BadRequest)?;
        if !self.lifecycle.exists() {
            return Err(StanzaCondition::ItemNotFound);
        }
        let role = match self.participant(from) {
            Some(participant) => participant.role,
            None => self.affiliation_of(from).default_role(self.config.is_moderated),
        };
        // Messages from a time when only moderators saw addresses stay anonymous for all others.
        let after = if role == OccupantRole::Moderator { LogId(0) } else { self.non_anonymous_since };
        let with_addresses = self.sees_addresses(role).then_some(after);
        let hidden_until = if self.is_operator(from) { LogId(0) } else { self.hidden_until(&from.to_bare()) };
        if self.may_keep_reading(from) {
            Ok(RoomArchiveView { room: self, with_addresses, hidden_until })
        } else {
            Err(StanzaCondition::Forbidden)
        }
    }

    /// Begins to remove old entries. Without an archive, these are the entries that nobody can get any more.
    pub(crate) fn expire(&mut self, now: Now, effects: &mut Effects) {
        let oldest = match self.archive_retention() {
            ArchiveRetention::Off => self.oldest_needed(),
            archive => archive.oldest_retained(self.hosts.expiry_time(now.unix)),
        };
        match oldest {
            Some(oldest) if self.lifecycle.exists() => {
                self.expiry.begin(oldest, None, (&mut self.queries, RoomQuery::Expired), effects);
            }
            _ => self.expiry.cancel(effects),
        }
    }

    /// Removes old entries because the store lists the room as due, and responds when that is done.
    pub(crate) fn expire_and_respond(&mut self, now: Now, request_id: RequestId, effects: &mut Effects) {
        if self.lifecycle.exists()
            && let Some(oldest) = self.archive_retention().oldest_retained(self.hosts.expiry_time(now.unix))
        {
            self.delivery.begin_retention_check(oldest);
            self.expiry.begin(oldest, Some(request_id), (&mut self.queries, RoomQuery::Expired), effects);
            return;
        }
        if self.lifecycle.exists() && !self.config.is_archived {
            // The age of the history does not matter. Loading the room has begun to remove all else.
            self.delivery.begin_retention_check(LogId::END);
            self.delivery.end_retention_check(effects);
        }
        effects.reply(request_id, CommandReply::Done);
    }

    /// Removes old entries, also from the history.
    pub(crate) fn remove_expired(&mut self, query_result: &[QueryResult], effects: &mut Effects) {
        let removed = self.expiry.remove(
            query_result,
            |id| self.delivery.is_unsettled(id),
            &self.delivery,
            RoomTimer::Expire as u64,
            effects,
        );
        for id in removed {
            self.history.remove(id);
        }
    }
}
