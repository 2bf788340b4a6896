//! A client's dealings with users of the remote cluster. It sends them messages, and has some of them as contacts.

use super::SimClient;
use crate::context::{SimContext, SimMessageId};
use crate::remote_cluster::{account, is_remote};
use std::collections::BTreeSet;
use stentor_xmpp::{Jid, MessageType, PresenceType};

impl SimClient {
    /// Sends a message to a random account of the remote cluster, or changes a subscription.
    pub(super) fn act_on_remote(&mut self, sim: &mut SimContext) {
        use PresenceType::{Subscribe, Unsubscribe, Unsubscribed};
        let accounts = sim.remote.as_ref().map_or(0, |remote| remote.accounts);
        let contact = account(sim.random.below(accounts));
        match sim.random.below(100) {
            0..60 => self.compose(MessageType::Chat, contact.to_jid(), Vec::new(), sim),
            60..92 => self.send_subscription(Subscribe, &contact, sim),
            92..96 => self.send_subscription(Unsubscribe, &contact, sim),
            _ => self.send_subscription(Unsubscribed, &contact, sim),
        }
    }

    /// Handles a message from the remote cluster. Returns false for any other message.
    pub(super) fn handle_remote_message(&self, bytes: &[u8], sim: &mut SimContext) -> bool {
        let (Some(id), Some(stream)) = (SimMessageId::find_remote(bytes), &self.stream) else { return false };
        if let Some(remote) = &mut sim.remote {
            *remote.received.entry(id).or_default().entry((self.index, stream.number)).or_default() += 1;
        }
        true
    }

    /// Handles the presence of a contact at the remote cluster. Returns false for any other presence.
    pub(super) fn handle_remote_presence(&mut self, from: &Jid, kind: PresenceType) -> bool {
        match kind {
            PresenceType::Available if is_remote(from) => {
                self.remote_contacts.insert(from.as_str().into());
            }
            PresenceType::Unavailable if is_remote(from) => {
                self.remote_contacts
                    .retain(|seen| seen.as_ref() != from.as_str() && !belongs_to(seen, from.as_str()));
            }
            _ => return false,
        }
        true
    }

    /// The available resources of an account at the other cluster, as this client sees them.
    pub(crate) fn available_resources(&self, account: &str) -> BTreeSet<&str> {
        self.remote_contacts.iter().map(|seen| &**seen).filter(|seen| belongs_to(seen, account)).collect()
    }

    /// True if messages can be lost on their way to this client, because its stream is not managed all the time.
    pub(crate) fn may_lose(&self) -> bool {
        self.behavior.has_early_presence || !self.behavior.uses_sm
    }
}

/// True if a full address belongs to this account.
fn belongs_to(address: &str, account: &str) -> bool {
    address.split('/').next() == Some(account)
}
