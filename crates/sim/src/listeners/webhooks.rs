//! A webhook and its receiver. Each delivered message has an event of its sender and one of its recipient. An event
//! may come again, but only with the same id. The first arrivals of a source are in order.

use crate::client::account;
use crate::history::History;
use crate::member::DOMAIN;
use crate::stage::{Id, InMember, Place, Stage};
use std::collections::{BTreeMap, BTreeSet};
use stentor_engine::{Ask, Event as ToEntity};
use stentor_entities::webhooks::backlog::{Batch, Head};
use stentor_entities::webhooks::{Event, Kind, QUEUES, Webhook, queue_key};
use stentor_xmpp::Jid;

const NAME: &str = "sim";
/// The events and the bytes of a batch.
const BATCH_MAX: (u32, u64) = (200, 1 << 20);

/// The subject of an event: its kind, its account and its message.
type Subject = (String, String, Id);

/// The events that are owed, and those that have arrived.
#[derive(Debug, Default)]
pub(super) struct Webhooks {
    /// The events that are owed if their message is delivered.
    owed: Vec<Subject>,
    ids: BTreeSet<String>,
    /// The first arrivals, in order.
    arrived: Vec<Subject>,
}

/// The settings of the webhook.
pub(crate) fn webhook() -> Webhook {
    Webhook {
        name: NAME.to_owned(),
        kinds: vec![Kind::MessageSent, Kind::MessageReceived, Kind::MessageOffline],
        domains: BTreeSet::new(),
        has_text: false,
        backlog_bytes_max: u64::MAX,
    }
}

fn subject(event: &Event) -> Option<Subject> {
    let field = |name| event.data.get(name)?.as_str();
    let id = Id::after("m:", field("message_id")?.as_bytes())?;
    Some((event.kind.clone(), field("account")?.to_owned(), id))
}

impl Webhooks {
    pub(super) fn note_message(&mut self, id: Id, from: u64, to: &Jid) {
        let from = account(from);
        self.owed.push((Kind::MessageSent.name().to_owned(), from.to_string(), id));
        if to.domain() == DOMAIN && to.to_bare() != from {
            self.owed.push((Kind::MessageReceived.name().to_owned(), to.bare().to_owned(), id));
        }
    }

    pub(super) fn check(&self, history: &History) -> Result<(), String> {
        let mut last = BTreeMap::new();
        for (kind, source, id) in &self.arrived {
            let Some(stream) = history.only_stream(*id) else { continue };
            let before = last.insert((kind, source, id.client, stream), id.n).unwrap_or(0);
            // A later message can be missed first, if the earlier one went to a client that never acknowledges it.
            if before == id.n || before > id.n && kind != Kind::MessageOffline.name() {
                return Err(format!("the webhook got {kind} of {source} for {id} after {before}"));
            }
        }
        let arrived: BTreeSet<_> = self.arrived.iter().collect();
        let missing = self.owed.iter().find(|owed| history.is_delivered(owed.2) && !arrived.contains(owed));
        missing.map_or(Ok(()), |(kind, source, id)| {
            Err(format!("the webhook lacks {kind} of {source} for {id}"))
        })
    }
}

impl Stage {
    /// Does the work of the couriers: reads a batch of each queue from the store, and settles it at this member.
    pub(crate) fn empty_queues(&mut self, place: Place) {
        for queue in (0..QUEUES).filter_map(|number| queue_key(NAME, number)) {
            let read = |queries: Vec<_>| -> Vec<_> {
                queries.iter().map(|query| self.disk.durable().query(&queue, query)).collect()
            };
            let (events_max, bytes_max) = BATCH_MAX;
            let rows =
                Head::read(&read(Head::queries())).map(|it| read(it.batch_queries(events_max, bytes_max)));
            let batch = rows.and_then(|rows| Batch::read(&queue, &rows, bytes_max, 0));
            let (Some(batch), Some(listeners)) = (batch, &mut self.listeners) else { continue };
            for event in &batch.events {
                if listeners.webhooks.ids.insert(event.id.clone()) {
                    self.coverage.events += 1;
                    listeners.webhooks.arrived.extend(subject(event));
                } else {
                    self.coverage.events_again += 1;
                }
            }
            self.about(place, 0, InMember::Event(queue, ToEntity::Command(Ask(0), batch.settle().command())));
        }
    }
}
