//! XEP-0313 Message Archive Management, version 1.1.3: the messages of a room, for people who may enter it (6.1.2).
//! The archive is the room's log. The history on entering comes from the same log, so a message has the same id in
//! the archive, in the history and live. A retracted message is a tombstone there. Only the bare address of an author
//! is stored, not the client's.

use crate::archive::{Archived, Ids, Question, Step};
use crate::mail::entry::{Entry, Way, contact};
use crate::protocol::stay::plain;
use crate::room::rights::Role;
use crate::room::{Due, Room, Timer};
use crate::stanza::answer::{Answer, Answered};
use crate::user::strip_own;
use crate::{Archive, limit};
use stentor_engine::{Ask, Effects, LogId, LogRow, Now, Reply, Rows};
use stentor_xml::ElementBuilder;
use stentor_xmpp::{Condition, Jid, Stanza, StanzaError, ns};

/// Requests that are read from the store at once.
const ASKED_MAX: usize = 32;
/// Requests that wait for their turn. After an outage, everybody in a large room may ask at the same time.
const WAITING_MAX: usize = 5_000;

/// The archive as one person may see it.
struct Seen<'a> {
    room: &'a Room,
    /// The person sees the authors of the messages behind this position. `None` if of no message.
    with_addresses: Option<LogId>,
}

impl Archived for Seen<'_> {
    fn ids(&self) -> &Ids {
        &self.room.ids
    }

    fn has_aliases(&self) -> bool {
        self.room.imported.is_some()
    }

    fn lead(&self) -> u64 {
        self.room.mail.lead()
    }

    fn message(&self, row: &LogRow, with: Option<&Jid>) -> Option<Stanza> {
        let entry = Entry::parse(&row.value).ok().filter(|entry| entry.is_archived)?;
        let Way::Said(person) = &entry.way else { return None };
        let (mut stanza, room) = (plain(&entry.stanza), &self.room.jid);
        let with_address = self.with_addresses.is_some_and(|after| after < row.id);
        // 4.1.1: the author, by the address in the room or by the author's own.
        let is_with = |with: &Jid| match with.to_bare() {
            bare if bare == *room => with.is_bare() || stanza.from() == Some(with),
            bare => with_address && bare == *person,
        };
        if with.is_some_and(|with| !is_with(with)) {
            return None;
        }
        strip_own(&mut stanza, room);
        // An imported message of an unknown author has the room in its place.
        if with_address && person != room && stanza.from().is_some_and(|from| !from.is_bare()) {
            let item = ElementBuilder::new("x", ns::MUC_USER).open("item", ns::MUC_USER);
            let item = item.attr("affiliation", self.room.affiliations.of(person).name());
            stanza.push(&item.attr("jid", person.as_str()).close().build());
        }
        Some(stanza)
    }

    /// Occupants also get the ids of messages that ask not to be archived, and continue from the last id that they got.
    fn is_position(&self, row: &LogRow) -> bool {
        Entry::parse(&row.value).is_ok_and(|entry| matches!(entry.way, Way::Said(_)))
    }

    fn contact(&self, with: &Jid) -> Result<Option<Box<str>>, Condition> {
        match with.to_bare() == self.room.jid {
            true => Ok(None),
            false if self.with_addresses.is_some() => Ok(Some(contact(with))),
            false => Err(Condition::Forbidden),
        }
    }
}

impl Room {
    /// How long messages are kept. The host's limit applies too.
    pub(crate) fn archive(&self) -> Archive {
        let host = self.hosts.host_of_rooms(self.jid.domain()).filter(|host| host.has_archive());
        let host = host.filter(|_| self.config.is_archived).map_or(Archive::Off, |host| host.archive);
        match (host, u32::try_from(self.config.archive_days).unwrap_or(u32::MAX)) {
            (Archive::Days(days), own) if own > 0 => Archive::Days(days.min(own)),
            (Archive::Forever, own) if own > 0 => Archive::Days(own),
            (host, _) => host,
        }
    }

    /// Handles a request to the archive.
    pub(crate) fn ask_archive(&mut self, stanza: &Stanza, effects: &mut Effects) -> Answered {
        if self.archive() == Archive::Off {
            return Err(Condition::ServiceUnavailable.into());
        }
        if self.can_search() {
            self.begin_question(stanza, effects);
        } else if self.searches.len() < WAITING_MAX {
            self.searches.push_back(stanza.clone());
        } else {
            return Err(limit::full("queries that wait in a room", WAITING_MAX));
        }
        Ok(Answer::Itself)
    }

    fn can_search(&self) -> bool {
        self.questions.count(|due| matches!(due, Due::Archive(_))) < ASKED_MAX
    }

    fn begin_question(&mut self, stanza: &Stanza, effects: &mut Effects) {
        let step = match (self.seen_by(stanza), stanza.payload()) {
            (Ok(seen), Some(payload)) => Question::ask(stanza.iq_type(), &payload, &seen),
            (Err(condition), _) => Err(condition.into()),
            (_, None) => Err(Condition::BadRequest.into()),
        };
        self.question_steps(stanza.clone(), step, effects);
    }

    /// Continues a request with the rows that the store has read.
    pub(crate) fn question_goes_on(
        &mut self,
        (stanza, question): (Stanza, Question),
        rows: Vec<Rows>,
        effects: &mut Effects,
    ) {
        // The sender may have been removed in the meantime.
        let step = self.seen_by(&stanza).map_err(StanzaError::from);
        let step = step.and_then(|seen| question.goes_on(&seen, rows));
        self.question_steps(stanza, step, effects);
        while self.can_search()
            && let Some(stanza) = self.searches.pop_front()
        {
            self.begin_question(&stanza, effects);
        }
    }

    fn question_steps(&mut self, stanza: Stanza, step: Result<Step, StanzaError>, effects: &mut Effects) {
        let answer = match step {
            Ok(Step::Ask(question, queries)) => {
                return self.questions.ask(Due::Archive(Box::new((stanza, question))), queries, effects);
            }
            Ok(Step::Answer(found, payload)) => {
                let (room, asker) = (self.jid.to_jid(), stanza.from().and_then(Jid::to_full));
                for result in asker.iter().flat_map(|asker| found.iter().map(|f| f.carried(&room, asker))) {
                    let Some(result) = Stanza::from_bytes(&result) else { continue };
                    self.hosts.send(result, effects);
                }
                Ok(Answer::With(payload))
            }
            Err(error) => Err(error),
        };
        self.hosts.answer(&stanza, answer, effects);
    }

    /// 6.1.2: the archive for the sender of this request, who must be allowed to enter. It does not matter whether
    /// they are in the room.
    fn seen_by(&self, stanza: &Stanza) -> Result<Seen<'_>, Condition> {
        let from = stanza.from().ok_or(Condition::BadRequest)?;
        if !self.stage.exists() {
            return Err(Condition::ItemNotFound);
        }
        let occupant = from.to_full().and_then(|from| self.occupants.of(&from));
        let role = match occupant {
            Some(occupant) => occupant.role,
            None => self.affiliation_of(from).first_role(self.config.is_moderated),
        };
        // Messages from a time when only moderators saw addresses stay anonymous for all others.
        let after = if role == Role::Moderator { LogId(0) } else { self.revealed_after };
        let with_addresses = self.sees_addresses(role).then_some(after);
        if self.is_readable_by(from) {
            Ok(Seen { room: self, with_addresses })
        } else {
            Err(Condition::Forbidden)
        }
    }

    /// Begins to remove old entries. Without an archive, these are the entries that nobody can get any more.
    pub(crate) fn expire(&mut self, now: Now, effects: &mut Effects) {
        let oldest = match self.archive() {
            Archive::Off => self.oldest_needed(),
            archive => archive.oldest_kept(now),
        };
        match oldest.filter(|_| self.stage.exists()) {
            Some(oldest) => self.expiry.begin(oldest, None, (&mut self.questions, Due::Expired), effects),
            None => self.expiry.cancel(effects),
        }
    }

    /// Removes old entries because the store lists the room as due, and answers when that is done.
    pub(crate) fn expire_and_answer(&mut self, now: Now, ask: Ask, effects: &mut Effects) {
        if let Some(oldest) = self.archive().oldest_kept(now).filter(|_| self.stage.exists()) {
            self.mail.begin_check(oldest);
            return self.expiry.begin(oldest, Some(ask), (&mut self.questions, Due::Expired), effects);
        }
        if self.stage.exists() && !self.config.is_archived {
            // The age of the history does not matter. Loading the room has begun to remove all else.
            self.mail.begin_check(LogId::END);
            self.mail.end_check(effects);
        }
        effects.reply(ask, Reply::Done);
    }

    /// Removes old entries, also from the history.
    pub(crate) fn remove_expired(&mut self, rows: &[Rows], effects: &mut Effects) {
        let removed =
            self.expiry.remove(rows, |id| self.mail.has_open(id), &self.mail, Timer::Expire as u64, effects);
        removed.into_iter().for_each(|id| self.recent.remove(id));
    }
}
