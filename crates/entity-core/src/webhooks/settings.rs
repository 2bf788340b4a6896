//! The settings of a webhook that entities need, and the addresses of its queues.

use super::WebhookEventKind;
use crate::Hosts;
use crate::scripts::ScriptHook;
use std::collections::BTreeSet;
use stentor_engine::EntityKey;
use stentor_xmpp::BareJid;

/// The number of queues per webhook. A different number would reorder the queued events, so it never changes.
pub const QUEUE_COUNT: u16 = 8;
/// The prefix and the suffix of a queue's address. No stanza reaches a service with such a localpart.
const ADDRESS: (&str, &str) = ("+webhook.", "@stentor.invalid");

/// A receiver of events. The action queues of a script also count as a webhook, which subscribes to no event kind.
#[derive(Clone, Debug)]
pub struct Webhook {
    /// Its name: lower-case letters, digits and `-`.
    pub name: String,
    /// The kinds of events that it gets.
    pub kinds: Vec<WebhookEventKind>,
    /// The hosts whose events it gets. If it is empty, all.
    pub domains: BTreeSet<String>,
    /// True if its events include user-written content.
    pub has_text: bool,
    /// The size of all its queues together.
    pub backlog_bytes_max: u64,
}

/// The key of a webhook's queue with this number. `None` if no address can have the name.
pub fn queue_key(webhook: &str, number: u16) -> Option<EntityKey> {
    BareJid::parse(&format!("{}{webhook}.{number}{}", ADDRESS.0, ADDRESS.1)).ok().map(EntityKey::Service)
}

/// The name of the webhook whose queue has this address.
pub fn webhook_name(queue: &BareJid) -> Option<&str> {
    let numbered = queue.as_str().strip_circumfix(ADDRESS.0, ADDRESS.1)?;
    Some(numbered.rsplit_once('.')?.0)
}

impl Webhook {
    /// The queue for the events of this source.
    pub(crate) fn queue_for(&self, source: &EntityKey) -> Option<EntityKey> {
        queue_key(&self.name, source.slot().number() % QUEUE_COUNT)
    }
}

impl Hosts {
    /// The host to which a source at this domain belongs.
    pub fn host_of_source<'a>(&'a self, domain: &'a str) -> &'a str {
        self.domains.find(domain).map_or(domain, |served| &served.host.domain)
    }

    /// The webhooks that get events of this kind from a source at this domain.
    pub(crate) fn webhooks_for(
        &self,
        kind: WebhookEventKind,
        domain: &str,
    ) -> impl Iterator<Item = &Webhook> {
        self.webhooks.iter().filter(move |webhook| {
            webhook.kinds.contains(&kind)
                && (webhook.domains.is_empty() || webhook.domains.contains(self.host_of_source(domain)))
        })
    }

    /// True if a webhook or a script subscribes to events of this kind from this domain.
    pub fn has_webhook(&self, kind: WebhookEventKind, domain: &str) -> bool {
        self.webhooks_for(kind, domain).next().is_some()
            || self
                .scripts_for(ScriptHook::Event, domain)
                .any(|script| script.manifest.events.contains(&kind))
    }
}
