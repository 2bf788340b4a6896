//! Remembers the available presence that a component has sent. If the component is lost and does not return, its
//! contacts are notified that it is offline.

use super::inbound_stanzas::InboundStanzas;
use super::limits::{COMPONENT_RECONNECT_TIMEOUT, TRACKED_PRESENCES_MAX};
use std::collections::HashSet;
use stentor_engine::{CommandReply, EntityCommand, EntityKey};
use stentor_runtime::RuntimeHandle;
use stentor_runtime::protocol::InternalElement;
use stentor_runtime::protocol::remote::{ListRemoteLinks, RemoteLinkList};
use stentor_xmpp::{IqType, Jid, PresenceType, Stanza, StanzaKind};
use tokio::time::sleep;

/// Available addresses of a component, each with a contact that knows it.
#[derive(Default)]
pub(super) struct ComponentPresenceTracker(HashSet<(Jid, Jid)>);

impl ComponentPresenceTracker {
    /// Updates the list from a stanza of the component.
    pub(super) fn record(&mut self, stanza: &Stanza) {
        let (Some(from), Some(to)) = (stanza.from(), stanza.to()) else { return };
        if stanza.kind() != StanzaKind::Presence {
            return;
        }
        let pair = (from.clone(), to.clone());
        match stanza.presence_type() {
            PresenceType::Available if self.0.len() < TRACKED_PRESENCES_MAX => {
                self.0.insert(pair);
            }
            PresenceType::Unavailable => {
                self.0.remove(&pair);
            }
            _ => {}
        }
    }

    /// Handles the loss of the connection. Sends `unavailable` to all contacts, unless the component reconnects to any
    /// member.
    pub(super) async fn on_disconnect(self, runtime_handle: RuntimeHandle, component: EntityKey) {
        if self.0.is_empty() {
            return;
        }
        sleep(COMPONENT_RECONNECT_TIMEOUT).await;
        if is_connected(&runtime_handle, component).await {
            return;
        }
        let mut inbound = InboundStanzas::new(&runtime_handle);
        for (from, to) in self.0 {
            let mut presence = Stanza::presence(PresenceType::Unavailable);
            presence.set_from(Some(from));
            presence.set_to(Some(to));
            inbound.push(presence);
            while inbound.is_full() {
                inbound.next_ack().await;
            }
        }
        inbound.drain().await;
    }
}

async fn is_connected(runtime_handle: &RuntimeHandle, component: EntityKey) -> bool {
    let mut request = Stanza::iq(IqType::Get, "departure");
    request.push(&ListRemoteLinks {}.to_element());
    let reply = runtime_handle.request(component, EntityCommand::Request(request)).await;
    // Without a response, no contact is notified.
    let Some(CommandReply::Response(response)) = reply else { return true };
    RemoteLinkList::from_stanza(&response)
        .is_some_and(|list| list.all.iter().any(|link| link.state == "open"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn unavailable_presence_removes_tracked_pair() {
        let mut tracker = ComponentPresenceTracker::default();
        let mut record = |kind: &str, from: &str| {
            let text = format!("<presence{kind} from='{from}' to='juliet@example'/>");
            tracker.record(&Stanza::parse(&text).expect("valid"));
            tracker.0.len()
        };
        assert_eq!(record("", "a@irc.example/x"), 1);
        assert_eq!(record("", "a@irc.example/x"), 1);
        assert_eq!(record(" type='subscribed'", "b@irc.example"), 1);
        assert_eq!(record("", "b@irc.example/x"), 2);
        assert_eq!(record(" type='unavailable'", "a@irc.example/x"), 1);
    }
}
