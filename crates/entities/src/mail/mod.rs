//! Reliable mail between entities. A message stays in the sender's log until the recipient has confirmed it. Until
//! then it is forwarded again. The recipient accepts it only once.
//!
//! An entity has one [`Mail`]. It passes events to it, and gets back what it has to decide. The mail never calls the
//! entity. It manages:
//!
//! - the ids of the entity's log ([`ids`])
//! - which entries are not settled ([`open`])
//! - sent messages that are not confirmed ([`outbox`])
//! - the last message that was decided for each sender ([`seen`])
//! - the last stanza that was handled from each stream of another server ([`deliveries`])
//! - marks, which identify messages that clients send again ([`resent`])

mod deliveries;
pub(crate) mod entry;
mod ids;
mod open;
mod outbox;
mod resent;
mod seen;

pub(crate) use ids::{first_of, time_of};
pub(crate) use outbox::{Letter, REPEAT, Settled};
pub(crate) use resent::{Mark, SENT, exchange};
pub(crate) use seen::{SEEN, newest_of_oldest};

use crate::seldom::Seldom;
use deliveries::Deliveries;
use ids::Ids;
use open::Open;
use outbox::Outbox;
use resent::Accepted;
use seen::Seen;
use stentor_engine::{Key, Planted};

#[derive(Debug)]
pub(crate) struct Mail {
    key: Key,
    planted: Planted,
    ids: Ids,
    open: Open,
    outbox: Outbox,
    accepted: Seldom<Accepted>,
    seen: Seen,
    deliveries: Seldom<Deliveries>,
}

impl Mail {
    /// The mail of the entity with this key, before its first message.
    pub(crate) fn new(key: Key, planted: Planted) -> Self {
        let (outbox, accepted, seen) = (Outbox::default(), Seldom::default(), Seen::default());
        let (ids, open, deliveries) = (Ids::default(), Open::default(), Seldom::default());
        Self { key, planted, ids, open, outbox, accepted, seen, deliveries }
    }

    /// Empty mail for an entity that starts again after its end. Its log is empty, but new messages must not reuse
    /// the ids of old ones: their receivers remember those ids, and the clock may stand still or go back.
    pub(crate) fn anew(&self) -> Self {
        Self { ids: self.ids.anew(), ..Self::new(self.key.clone(), self.planted) }
    }
}
