//! Which publications at publish-subscribe services can be without an answer.
//!
//! A program that gets no answer sends its publication again, with the same id and content. But a device may also use the
//! same id for each reading, and two readings can be equal. Only the account sees the difference. It counts *rounds*, and
//! stamps each publication with the current round, and with the first one whose answers can be missing. The node compares
//! nothing but these numbers. So a request may wait anywhere for any time, and the clocks of members may differ.
//!
//! A publication is finished, and the next equal one is new, if its client
//!
//! - closes its stream, or has acknowledged everything when it loses the connection (XEP-0198);
//! - uses the id for another publication after the answer;
//! - does none of this, and the answer has left two minutes ago. Otherwise a device that never acknowledges anything
//!   would lose all its equal readings. This timer runs only behind an answer, and only while the account is served.

use super::Nodes;
use crate::mail::Mark;
use crate::protocol::Internal;
use crate::protocol::nodes::{Groups, Stamp};
use crate::state::Out;
use crate::stored;
use crate::user::Resource;
use crate::user::collection::STATE;
use serde::{Deserialize, Serialize};
use stentor_engine::Now;
use stentor_xmpp::{IqType, Jid, Kind, Stanza, ns};

/// The name of the record, in the collection `state`.
pub(super) const ROUNDS: &str = "rounds";
/// The switch of a client that has published on its stream. Only such a client can finish publications.
const PUBLISHES: &str = "publishes";
/// Milliseconds after which a round ends, while publications are not finished.
const TICK: u64 = 30_000;
/// The ticks after which an answer counts as read. The first may come at once, so these are at least two minutes.
const TICKS: u8 = 5;
/// Publications that are remembered one by one, and how many of them may have their answers. Others are recognised as
/// long as no client of the account finishes a publication.
const OPEN_MAX: usize = 512;
const ANSWERED_MAX: usize = 32;

/// The rounds of an account, and its publications that are not finished.
#[derive(Debug, Default)]
pub(super) struct Answers {
    round: u64,
    /// The first round whose answers can be missing, except for those in `open`.
    since: u64,
    /// Publications that are not finished, the oldest first.
    open: Vec<Publication>,
    /// True if the record lacks the current round.
    is_changed: bool,
    /// The ticks until all answers count as read.
    ticks: u8,
    /// When the next tick is due, on the monotonic clock. A timer of an earlier user runs out at another time.
    tick_due: Option<u64>,
}

#[derive(Debug)]
struct Publication {
    /// The marks of the whole request, and of its id.
    mark: Mark,
    id: Mark,
    /// The client that sent it last. `None` if it comes from the record.
    client: Option<Client>,
    /// The first round whose answers could be missing when it was first sent.
    since: u64,
    /// The ticks until its answer counts as read. `None` while it has no answer.
    ticks: Option<u8>,
}

/// The mark of a resource's name, and when it was bound. A later client may have the same name.
type Client = (Mark, u64);

#[derive(Serialize, Deserialize)]
struct Stored {
    v: u8,
    round: u64,
    since: u64,
    /// The fields of each publication, without its client.
    open: Vec<(String, String, u64, Option<u8>)>,
}

fn client_of(resource: &Resource) -> Client {
    (Mark::of_texts([resource.name()]), resource.since)
}

impl Answers {
    /// Restores the record.
    pub(super) fn recover(value: &[u8]) -> Option<Box<Self>> {
        let Stored { round, since, open, .. } = stored::read(value)?;
        let read = |(mark, id, since, ticks): (String, String, _, _)| {
            Some(Publication { mark: Mark::parse(&mark)?, id: Mark::parse(&id)?, client: None, since, ticks })
        };
        let open = open.into_iter().filter_map(read).collect();
        Some(Box::new(Self { round, since, open, ..Self::default() }))
    }

    /// True if no answer has to grow old.
    pub(super) fn is_idle(&self) -> bool {
        self.ticks == 0
    }

    pub(super) fn store(&mut self, out: &mut Out<'_>) {
        self.is_changed = false;
        let open = self.open.iter().map(|it| (it.mark.to_string(), it.id.to_string(), it.since, it.ticks));
        let record = Stored { v: 1, round: self.round, since: self.since, open: open.collect() };
        out.put(STATE, ROUNDS, stored::write(&record));
    }

    /// Finishes these publications, and all that are not remembered. This is stored at once: otherwise the next user
    /// would take a new reading for a repeat.
    fn finish(&mut self, is_finished: impl Fn(&Publication) -> bool, out: &mut Out<'_>) {
        self.open.retain(|it| !is_finished(it));
        self.round += 1;
        self.since = self.round;
        if self.open.is_empty() {
            self.ticks = 0;
        }
        self.store(out);
    }

    /// Notes a publication, and returns its stamp.
    fn stamp(&mut self, mark: Mark, id: Mark, client: Client, out: &mut Out<'_>) -> Stamp {
        let is_replaced = |it: &Publication| it.id == id && it.mark != mark && it.ticks.is_some();
        if self.open.iter().any(is_replaced) {
            self.finish(is_replaced, out);
        } else if self.is_changed {
            self.store(out);
        }
        if let Some(first) = self.open.iter_mut().find(|it| it.mark == mark) {
            first.client = Some(client);
            return Stamp { round: self.round, since: first.since };
        }
        if self.open.len() >= OPEN_MAX {
            self.open.remove(0);
        }
        self.open.push(Publication { mark, id, client: Some(client), since: self.since, ticks: None });
        Stamp { round: self.round, since: self.since }
    }

    /// Notes the answer to a request with this id, for the resource with this name. Returns whether it was awaited.
    fn answered(&mut self, id: Mark, name: Mark) -> bool {
        let is_it = |it: &&mut Publication| {
            it.id == id && it.ticks.is_none() && it.client.is_none_or(|(client, _)| client == name)
        };
        let Some(publication) = self.open.iter_mut().find(is_it) else { return false };
        publication.ticks = Some(TICKS);
        let mut answered =
            self.open.iter().enumerate().filter(|(_, it)| it.ticks.is_some()).map(|(at, _)| at);
        if let Some(oldest) = answered.next().filter(|_| answered.count() >= ANSWERED_MAX) {
            self.open.remove(oldest);
        }
        true
    }

    /// Lets the timer run for so many more ticks.
    fn keep_ticking(&mut self, now: Now, ticks: u8, out: &mut Out<'_>) {
        self.ticks = ticks;
        if self.tick_due.is_none() {
            self.tick_due = Some(now.monotonic + TICK);
            out.set_timer(TICK, super::ROUND);
        }
    }

    /// The connection of a client has ended. With `is_closed`, the client has closed its stream, and needs no more
    /// answers. If it only lost the connection, it may still have acknowledged all of them.
    pub(super) fn stops_asking(&mut self, resource: &Resource, is_closed: bool, out: &mut Out<'_>) {
        // This user does not know what the client has sent to the one before.
        let is_inherited = resource.origin != resource.attachment;
        let is_own =
            |it: &Publication| it.client.map_or(is_inherited, |client| client == client_of(resource));
        let own = || self.open.iter().filter(|it| is_own(it));
        let has_acknowledged = own().next().is_some()
            && own().all(|it| it.ticks.is_some())
            && resource.management.as_ref().is_some_and(|it| it.queue.is_empty());
        if resource.switches.get(PUBLISHES).is_some() && (has_acknowledged || is_closed) {
            self.finish(is_own, out);
        }
    }

    /// The timer has run out, and the next round begins.
    pub(super) fn tick(&mut self, now: Now, out: &mut Out<'_>) {
        if self.tick_due.take_if(|due| *due <= now.monotonic + TICK / 10).is_none() || self.ticks == 0 {
            return;
        }
        self.round += 1;
        self.since = self.since.max((self.round + 1).saturating_sub(TICKS.into()));
        self.open.iter_mut().for_each(|it| it.ticks = it.ticks.map(|ticks| ticks.saturating_sub(1)));
        self.open.retain(|it| it.ticks != Some(0));
        self.is_changed = true;
        if self.ticks > 1 {
            return self.keep_ticking(now, self.ticks - 1, out);
        }
        self.ticks = 0;
        self.store(out);
    }
}

impl Nodes<'_> {
    /// Adds to a request what a node needs from the account: a stamp to a publication, and the roster's groups to a
    /// request for a form.
    pub(super) fn asks_node(&mut self, client: usize, stanza: &mut Stanza) {
        let Some(to) = stanza.to().filter(|to| self.hosts().has_nodes(to.domain())) else { return };
        let (Some(sender), Some(payload)) =
            (self.clients().get(client).map(client_of), stanza.children().next())
        else {
            return;
        };
        // The payload is not parsed here. It does no harm if other requests have these words too.
        let has = |word| payload.bytes.contains(word);
        let added = match stanza.iq_type() {
            IqType::Get if payload.namespace == ns::PUBSUB_OWNER && (has("configure") || has("default")) => {
                Groups { names: self.groups() }.to_element()
            }
            IqType::Set if payload.namespace == ns::PUBSUB && has("publish") => {
                let id = stanza.id().unwrap_or_default();
                let mark = Mark::of_texts([to.as_str(), id, payload.bytes]);
                // The log's ids are above those of an earlier account with this name, and grow faster than its rounds.
                let (now, first) = (self.now, self.mail().tail().0);
                let new = || {
                    Box::new(Answers { round: first, since: first, is_changed: true, ..Answers::default() })
                };
                let (pep, _, out) = self.split();
                let answers = pep.answers.get_or_insert_with(new);
                let stamp = answers.stamp(mark, Mark::of_texts([id]), sender, out);
                answers.keep_ticking(now, TICKS, out);
                self.mark_client(client, |switches, _| {
                    let is_new = switches.get(PUBLISHES).is_none();
                    switches.set(PUBLISHES, Some(""));
                    is_new
                });
                stamp.to_element()
            }
            _ => return,
        };
        stanza.push(&added);
    }

    /// Works on the publications, if a client has made any.
    pub(super) fn with_answers(&mut self, work: impl FnOnce(&mut Answers, &[Resource], &mut Out<'_>)) {
        if self.answers.is_some() {
            let (pep, clients, out) = self.split();
            if let Some(answers) = &mut pep.answers {
                work(answers, clients, out);
            }
        }
    }

    /// Notes the answer to a publication.
    pub(super) fn count_node_answer(&mut self, stanza: &Stanza) {
        let is_answer =
            stanza.kind() == Kind::Iq && matches!(stanza.iq_type(), IqType::Result | IqType::Error);
        if is_answer && stanza.from().is_some_and(|from| self.hosts().has_nodes(from.domain())) {
            let (now, name) = (self.now, stanza.to().and_then(Jid::resource).unwrap_or_default());
            self.with_answers(|answers, _, out| {
                if answers.answered(Mark::of_texts([stanza.id().unwrap_or_default()]), Mark::of_texts([name]))
                {
                    answers.keep_ticking(now, TICKS, out);
                }
            });
        }
    }
}
