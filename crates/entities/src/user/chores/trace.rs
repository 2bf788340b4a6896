//! An account's view of its messages with another address, from its log and its state.

use super::{address, with};
use crate::chores::trace::{Fate, Side, Sighting, Trace, View, reason_in, reason_of};
use crate::mail::entry::{Entry, Way};
use crate::stored::ROWS_MAX;
use crate::user::User;
use crate::user::iq::{Answer, Reply, Request};
use stentor_engine::{Effects, Key, LogId, Now, Query, Rows};
use stentor_xmpp::{BareJid, Condition, Jid, Kind};

/// Describes the last messages with the peer, and watches further ones.
pub(super) fn describe(user: &mut User, now: Now, order: Trace, effects: &mut Effects) -> Answer {
    let peer = address(&order.peer)?;
    user.watch(now, &peer, effects);
    let queries = vec![order.query(&peer), Query::LogOpen { limit: ROWS_MAX }];
    let next = move |user: &mut User, _: &Request<'_>, rows: Vec<Rows>, _: &mut Effects| {
        let [Rows::Log(archived), Rows::Log(open)] = &rows[..] else {
            return Err(Condition::InternalServerError.into());
        };
        let is_cut = archived.len() >= order.sightings_max() as usize;
        let logged = archived.iter().chain(open).filter_map(|row| user.sighting(&peer, row.id, &row.value));
        // The watch has more details than the log. It comes first, because only the first sighting of an entry counts.
        let sightings = user.watched(&peer).iter().cloned().chain(logged).collect();
        let (obstacle, notes) = (user.obstacle(&peer.to_jid()), user.notes(&peer));
        with(&View { obstacle, notes, ..View::of(&order, sightings, is_cut) })
    };
    Ok(Reply::Ask(queries, Box::new(next)))
}

impl User {
    /// The sighting in a log entry, if that is a message from or to the peer.
    pub(super) fn sighting(&self, peer: &BareJid, id: LogId, value: &[u8]) -> Option<Sighting> {
        let Entry { at, way, stanza, .. } = Entry::parse(value).ok()?;
        let (side, other) = match way {
            Way::Out(_) if !stanza.is_error() => (Side::Sent, stanza.to()),
            Way::In(_) if stanza.is_error() => (Side::Bounced, stanza.from()),
            Way::In(_) => (Side::Received, stanza.from()),
            Way::Out(_) | Way::Own(..) | Way::Said(_) => return None,
        };
        let is_own = side != Side::Sent || stanza.from().is_some_and(|from| !from.is_bare());
        other.filter(|other| other.bare() == peer.as_str() && stanza.kind() == Kind::Message && is_own)?;
        let fate = match side {
            Side::Bounced => Fate::Refused(reason_in(&stanza, self.hosts.serves(peer.domain()))),
            Side::Sent | Side::Received => self.fate_of(side, id),
        };
        let mut sighting = Sighting::of(side, &stanza, at, Some(id), fate);
        self.note_push(&mut sighting);
        Some(sighting)
    }

    /// The present state of a log entry.
    pub(super) fn fate_of(&self, side: Side, id: LogId) -> Fate {
        if side != Side::Sent {
            return self.inbox.is_held(id).map_or(Fate::Done(None), |is_held| {
                Fate::Waiting(
                    match is_held {
                        _ if self.disabled.is_some() => "the account is disabled",
                        _ if self.resources.iter().all(|it| it.session.is_none()) => "no client is connected",
                        true => "a client was sent it, and has not acknowledged it",
                        false => "no connected client takes it yet",
                    }
                    .to_owned(),
                )
            });
        }
        let Some(sending) = self.mail.sending_of(id) else { return Fate::Done(None) };
        let is_remote = matches!(sending.target, Key::Domain(_));
        match sending.refusal {
            Some(error) => Fate::Refused(reason_of(error, !is_remote)),
            None if sending.waits => Fate::Waiting("the other server cannot be reached".to_owned()),
            None if is_remote => {
                Fate::Waiting("the other server has not confirmed it; `stentor s2s show` says why".to_owned())
            }
            None => Fate::Waiting("the recipient has not confirmed it".to_owned()),
        }
    }

    /// Notes the push that a waiting message has caused, or one after it.
    pub(super) fn note_push(&self, sighting: &mut Sighting) {
        if sighting.side == Side::Received && matches!(sighting.fate, Fate::Waiting(_)) {
            sighting.pushed = sighting.pushed.or_else(|| self.woken_since(sighting.at));
        }
    }

    /// Why a message from this address would be refused now.
    pub(super) fn obstacle(&self, from: &Jid) -> Option<String> {
        let (own, other) = (&self.jid, from.bare());
        Some(match () {
            () if self.is_closed => format!("the domain {} is closed", own.domain()),
            () if self.hosts.is_banned(other, own.domain()) => format!("{other} is banned"),
            () if self.is_blocked(from) => format!("{own} has blocked {other}"),
            () if self.is_unwanted_stranger(from) => {
                format!("{other} is no contact of {own}, and strangers are refused")
            }
            () if self.resources.is_empty() && !self.has_room(1) => format!("the inbox of {own} is full"),
            () => return None,
        })
    }

    fn notes(&self, peer: &BareJid) -> Vec<String> {
        let own = &self.jid;
        let is_archived = self.has_archive() && self.wants_archived(&peer.to_jid());
        let is_offline = self.resources.iter().all(|resource| resource.session.is_none());
        let notes = [
            self.disabled.as_ref().map(|_| format!("{own} is disabled")),
            is_offline.then(|| format!("{own} has no connected client")),
            (!is_archived).then(|| format!("{own} does not archive these messages")),
        ];
        notes.into_iter().flatten().chain(self.push_troubles()).collect()
    }
}
