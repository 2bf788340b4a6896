//! The last stanza that was handled from each stream of another server or a component ([`crate::InboundQueue`]).
//!
//! The number is stored together with the writes that its stanza causes, so these happen once. A stanza without writes,
//! such as presence, is remembered only in memory. It costs no write, and may be handled again if the entity is lost.

use super::{ReliableDelivery, SEEN};
use crate::lazy_box::ConstEmpty;
use crate::stored;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use stentor_engine::{
    CommandReply, Effects, EntityKey, InboundDelivery, InjectedBugs, RequestId, StoreWrite,
};
use stentor_xmpp::Jid;

/// Domains that are remembered. If the least recently active one is evicted and retries a stanza, that arrives twice.
const DOMAINS_MAX: usize = 2_000;
/// Streams of one domain that are remembered. A server has one at a time, and an older one that is being finished.
/// A component can have as many connections.
const STREAMS_MAX: usize = 8;

#[derive(Debug, Default)]
pub(super) struct InboundStreams {
    domains: BTreeMap<Box<str>, DomainStreams>,
    /// The number of handled stanzas.
    count: u64,
}

impl InboundStreams {
    /// The name and the value of each domain's record, if it has one.
    pub(super) fn stored(&self) -> impl Iterator<Item = (&str, Vec<u8>)> {
        let with_record = self.domains.iter().filter(|(_, streams)| streams.is_stored);
        with_record.map(|(domain, streams)| (&**domain, stored::encode(streams)))
    }
}

impl ConstEmpty for InboundStreams {
    const EMPTY: &'static Self = &Self { domains: BTreeMap::new(), count: 0 };
}

/// The record of a domain in [`SEEN`]. Other servers send no forwards, so no sender has the same name.
#[derive(Debug, Default, Serialize, Deserialize)]
struct DomainStreams {
    v: u8,
    /// The id of each stream, and the number of its last stanza. The most recently used stream is last.
    streams: Vec<(u64, u64)>,
    /// [`InboundStreams::count`] at its last stanza.
    #[serde(skip)]
    last_used: u64,
    #[serde(skip)]
    is_stored: bool,
}

fn domain(delivery: &InboundDelivery) -> &str {
    delivery.stanza.from().map_or("", Jid::domain)
}

impl ReliableDelivery {
    /// Restores a record of [`SEEN`], if it is a domain's.
    pub(super) fn recover_inbound_streams(&mut self, domain: &str, value: &[u8]) {
        if let Some(streams) = stored::decode::<DomainStreams>(value) {
            self.inbound_streams.domains.insert(domain.into(), DomainStreams { is_stored: true, ..streams });
        }
    }

    /// Returns true if the entity has to handle this stanza, and then to call [`ReliableDelivery::finish_inbound`].
    /// Otherwise the stream gets its reply: the stanza was handled before, or the one before it is missing.
    pub fn begin_inbound(
        &mut self,
        request_id: RequestId,
        delivery: &InboundDelivery,
        effects: &mut Effects,
    ) -> bool {
        let Some(reply) = self.check_inbound(delivery) else { return true };
        self.reply_to_stream(request_id, reply, effects);
        false
    }

    /// Records a stanza that was handled with these effects, and confirms it to its stream.
    pub fn finish_inbound(
        &mut self,
        request_id: RequestId,
        delivery: InboundDelivery,
        effects: &mut Effects,
    ) {
        self.record_inbound(&delivery, effects);
        // A client responds to the requests for its full JID, and a host may pass its own on to a service.
        let is_for_entity = delivery.stanza.to().is_some_and(Jid::is_bare)
            && !matches!(&self.key, EntityKey::User(jid) if jid.local().is_none());
        if delivery.stanza.is_request() && is_for_entity && self.bounces.is_empty() {
            effects.reply_with_response(request_id, delivery.stanza);
        } else {
            self.reply_to_stream(request_id, CommandReply::Done, effects);
        }
    }

    fn check_inbound(&self, delivery: &InboundDelivery) -> Option<CommandReply> {
        if self.injected_bugs.is_enabled(InjectedBugs::SKIP_THE_DEDUPE) {
            return None;
        }
        let mut streams =
            self.inbound_streams.domains.get(domain(delivery)).into_iter().flat_map(|known| &known.streams);
        let last = streams.find(|(stream, _)| *stream == delivery.stream).map_or(0, |(_, last)| *last);
        if delivery.number <= last {
            return Some(CommandReply::Done);
        }
        delivery.previous.is_some_and(|previous| previous > last).then_some(CommandReply::Failed)
    }

    fn record_inbound(&mut self, delivery: &InboundDelivery, effects: &mut Effects) {
        let writes = effects.writes();
        let is_stored = !writes.is_empty() && !writes.contains(&StoreWrite::Erase);
        let InboundStreams { domains, count } = &mut *self.inbound_streams;
        let domain = domain(delivery);
        if !domains.contains_key(domain) {
            if domains.len() >= DOMAINS_MAX
                && let Some(oldest) =
                    domains.iter().min_by_key(|(_, streams)| streams.last_used).map(|(name, _)| name.clone())
                && domains.remove(&oldest).is_some_and(|streams| streams.is_stored)
            {
                effects.delete(SEEN, oldest);
            }
            domains.insert(domain.into(), DomainStreams { v: 1, ..DomainStreams::default() });
        }
        let Some(of_domain) = domains.get_mut(domain) else { return };
        *count += 1;
        of_domain.last_used = *count;
        of_domain.streams.retain(|(stream, _)| *stream != delivery.stream);
        if of_domain.streams.len() >= STREAMS_MAX {
            of_domain.streams.remove(0);
        }
        of_domain.streams.push((delivery.stream, delivery.number));
        if is_stored {
            of_domain.is_stored = true;
            effects.put(SEEN, domain, stored::encode(of_domain));
        }
    }
}
