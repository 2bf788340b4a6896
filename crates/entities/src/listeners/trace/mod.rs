//! An account's view of its messages with another address, from its log and its state.

mod watch;

use crate::chores::trace::{Fate, Side, Sighting, Trace, View, reason_in, reason_of};
use crate::chores::{self, Order};
use crate::mail::entry::{Entry, Way};
use crate::stored::ROWS_MAX;
use crate::user::{Account, Answer, Asked, Fact, Listener, Reply, Request, ask, in_turn};
use stentor_engine::{Key, LogId, Query, Rows};
use stentor_xmpp::{BareJid, Condition, Kind, Stanza};
use watch::Watch;

/// The watches of an account, the oldest first.
#[derive(Default)]
pub(crate) struct Watches {
    watches: Vec<Watch>,
}

/// An account whose messages are traced.
type Traced<'a> = Account<'a, Watches>;

impl Listener for Watches {
    #[inline]
    fn hear(account: &mut Traced<'_>, fact: Fact<'_>) {
        if !account.watches.is_empty() {
            account.follow(fact);
        }
    }

    fn answer(account: &mut Traced<'_>, asked: Asked, request: &Request<'_>) -> Option<Answer> {
        let is_meant = asked == Asked::Operator && account.jid().local().is_some();
        let Order::Trace(order) = is_meant.then(|| request.decode().ok())?? else { return None };
        Some(in_turn(|account, _| describe(account, order)))
    }

    fn is_idle(&self) -> bool {
        self.watches.is_empty()
    }
}

/// Describes the last messages with the peer, and watches further ones.
fn describe(account: &mut Traced<'_>, order: Trace) -> Answer {
    let peer = BareJid::parse(&order.peer).map_err(|_| Condition::JidMalformed)?;
    account.watch(&peer);
    let queries = vec![order.query(&peer), Query::LogOpen { limit: ROWS_MAX }];
    let next = move |account: &mut Traced<'_>, _: &Request<'_>, rows: Vec<Rows>| {
        let [Rows::Log(archived), Rows::Log(open)] = &rows[..] else {
            return Err(Condition::InternalServerError.into());
        };
        let is_cut = archived.len() >= order.sightings_max() as usize;
        let logged = archived.iter().chain(open).filter_map(|row| {
            let Entry { at, way, stanza, .. } = Entry::parse(&row.value).ok()?;
            account.sighting(&peer, row.id, (at, &way, &stanza))
        });
        // The watch has more details than the log. It comes first, because only the first sighting of an entry counts.
        let sightings = account.watched(&peer).iter().cloned().chain(logged).collect();
        let (obstacle, notes) = (account.obstacle(&peer.to_jid()), account.remarks(&peer));
        Ok(Reply::With(chores::answer(&View { obstacle, notes, ..View::of(&order, sightings, is_cut) })))
    };
    ask(queries, next)
}

impl Traced<'_> {
    /// The sighting in a log entry, if that is a message from or to the peer.
    pub(super) fn sighting(
        &self,
        peer: &BareJid,
        id: LogId,
        (at, way, stanza): (u64, &Way, &Stanza),
    ) -> Option<Sighting> {
        let (side, other) = match way {
            Way::Out(_) if !stanza.is_error() => (Side::Sent, stanza.to()),
            Way::In(_) if stanza.is_error() => (Side::Bounced, stanza.from()),
            Way::In(_) => (Side::Received, stanza.from()),
            Way::Out(_) | Way::Own(..) | Way::Said(_) => return None,
        };
        let is_own = side != Side::Sent || stanza.from().is_some_and(|from| !from.is_bare());
        other.filter(|other| other.bare() == peer.as_str() && stanza.kind() == Kind::Message && is_own)?;
        let fate = match side {
            Side::Bounced => Fate::Refused(reason_in(stanza, self.hosts().serves(peer.domain()))),
            Side::Sent | Side::Received => self.fate_of(side, id),
        };
        let mut sighting = Sighting::of(side, stanza, at, Some(id), fate);
        self.note_push(&mut sighting);
        Some(sighting)
    }

    /// The present state of a log entry.
    pub(super) fn fate_of(&self, side: Side, id: LogId) -> Fate {
        if side != Side::Sent {
            return self.inbox().is_held(id).map_or(Fate::Done(None), |is_held| {
                let why = match is_held {
                    _ if self.standing().is_disabled => "the account is disabled",
                    _ if self.clients().iter().all(|it| it.session.is_none()) => "no client is connected",
                    true => "a client was sent it, and has not acknowledged it",
                    false => "no connected client takes it yet",
                };
                Fate::Waiting(why.to_owned())
            });
        }
        let Some(sending) = self.mail().sending_of(id) else { return Fate::Done(None) };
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
            let woken = self
                .others()
                .wakeable()
                .into_iter()
                .filter_map(|client| client.woken)
                .filter(|at| *at >= sighting.at);
            sighting.pushed = sighting.pushed.or(woken.min());
        }
    }

    fn remarks(&self, peer: &BareJid) -> Vec<String> {
        let own = self.jid();
        let is_archived = self.archives(&peer.to_jid());
        let is_offline = self.clients().iter().all(|resource| resource.session.is_none());
        let notes = [
            self.standing().is_disabled.then(|| format!("{own} is disabled")),
            is_offline.then(|| format!("{own} has no connected client")),
            (!is_archived).then(|| format!("{own} does not archive these messages")),
        ];
        let troubles = self.others().wakeable().into_iter().map(|it| {
            Some(format!("the push service {} of {own} last answered {}", it.service, it.trouble?))
        });
        notes.into_iter().chain(troubles).flatten().collect()
    }
}
