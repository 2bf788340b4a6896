//! The last stanza that was handled from each stream of another server or a component ([`crate::Incoming`]).
//!
//! The number is stored together with the writes that its stanza causes, so these happen once. A stanza without writes,
//! such as presence, is remembered only in memory. It costs no write, and may be handled again if the entity is lost.

use super::{Mail, SEEN};
use crate::seldom::Empty;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{Delivery, Effects, Planted, Reply, Write};
use stentor_xmpp::Jid;

/// Domains that are remembered. If the one that has been silent longest still repeats a stanza, that arrives twice.
const DOMAINS_MAX: usize = 2_000;
/// Streams of one domain that are remembered. A server has one at a time, and an older one that is being finished.
/// A component can have as many connections.
const STREAMS_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct Deliveries {
    domains: BTreeMap<Box<str>, Streams>,
    /// The number of handled stanzas.
    count: u64,
}

impl Empty for Deliveries {
    const EMPTY: &'static Self = &Self { domains: BTreeMap::new(), count: 0 };
}

/// The record of a domain in [`SEEN`]. Other servers send no forwards, so no sender has the same name.
#[derive(Debug, Default, Serialize, Deserialize)]
struct Streams {
    v: u8,
    /// The name of each stream, and the number of its last stanza. The stream that was used last comes last.
    streams: Vec<(u64, u64)>,
    /// [`Deliveries::count`] at its last stanza.
    #[serde(skip)]
    used: u64,
    #[serde(skip)]
    is_stored: bool,
}

fn domain(delivery: &Delivery) -> &str {
    delivery.stanza.from().map_or("", Jid::domain)
}

impl Mail {
    /// Restores a record of [`SEEN`], if it is a domain's.
    pub(super) fn recover_deliveries(&mut self, domain: &str, value: &[u8]) {
        if let Some(streams) = stored::read::<Streams>(value) {
            self.deliveries.domains.insert(domain.into(), Streams { is_stored: true, ..streams });
        }
    }

    /// The answer to a stanza that must not be handled, since it was handled before, or the one before it is missing.
    /// If it is `None`, handle the stanza, and call [`Mail::delivered`].
    pub(crate) fn known_delivery(&self, delivery: &Delivery) -> Option<Reply> {
        if self.planted.is_on(Planted::SKIP_THE_DEDUPE) {
            return None;
        }
        let mut streams =
            self.deliveries.domains.get(domain(delivery)).into_iter().flat_map(|it| &it.streams);
        let last = streams.find(|(stream, _)| *stream == delivery.stream).map_or(0, |(_, last)| *last);
        if delivery.number <= last {
            return Some(Reply::Done);
        }
        delivery.previous.is_some_and(|previous| previous > last).then_some(Reply::Failed)
    }

    /// Remembers a stanza that was handled with these effects. Returns the answer to its stream.
    pub(crate) fn delivered(&mut self, delivery: &Delivery, effects: &mut Effects) -> Reply {
        let writes = effects.writes();
        let is_stored = !writes.is_empty() && !writes.contains(&Write::Erase);
        let (Deliveries { domains, count }, domain) = (&mut *self.deliveries, domain(delivery));
        if !domains.contains_key(domain) {
            let oldest =
                domains.iter().filter(|_| domains.len() >= DOMAINS_MAX).min_by_key(|(_, it)| it.used);
            if let Some(oldest) = oldest.map(|(oldest, _)| oldest.clone())
                && domains.remove(&oldest).is_some_and(|streams| streams.is_stored)
            {
                effects.delete(SEEN, oldest);
            }
            domains.insert(domain.into(), Streams { v: 1, ..Streams::default() });
        }
        let Some(of_domain) = domains.get_mut(domain) else { return Reply::Done };
        *count += 1;
        of_domain.used = *count;
        of_domain.streams.retain(|(stream, _)| *stream != delivery.stream);
        if of_domain.streams.len() >= STREAMS_MAX {
            of_domain.streams.remove(0);
        }
        of_domain.streams.push((delivery.stream, delivery.number));
        if is_stored {
            of_domain.is_stored = true;
            effects.put(SEEN, domain, stored::write(of_domain));
        }
        Reply::Done
    }
}
