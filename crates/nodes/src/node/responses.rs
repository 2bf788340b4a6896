//! Sends the node's responses, after its service has confirmed the
//! [reports](stentor_entity_core::directory::ParkedResponses) before them.

use super::ServiceNode;
use std::collections::BTreeSet;
use stentor_engine::{CommandReply, Effects, Now, RequestId};
use stentor_entity_core::node_model::action_element;
use stentor_entity_core::node_model::item::ItemRecord;
use stentor_xmpp::{Jid, Stanza};

/// Something that the node sends because of a request.
#[derive(Debug)]
pub(super) enum NodeResponse {
    Iq(Stanza),
    /// The response to an operator's direct request.
    Operator(RequestId, Stanza),
    /// The last item, which must not overtake the response to a subscription.
    LastItem {
        id: Box<str>,
        item: ItemRecord,
        to: BTreeSet<Jid>,
    },
}

impl NodeResponse {
    fn size(&self) -> usize {
        match self {
            Self::Iq(stanza) | Self::Operator(_, stanza) => stanza.size(),
            Self::LastItem { item, to, .. } => {
                item.xml.len() + to.iter().map(|jid| jid.as_str().len()).sum::<usize>()
            }
        }
    }
}

impl ServiceNode {
    /// Sends the response to a request. A publication changes no list, so it does not wait while others subscribe.
    pub(super) fn send_reply(&mut self, now: Now, request: &Stanza, reply: Stanza, effects: &mut Effects) {
        if !self.parked_responses.is_empty() && !is_publication(request) {
            self.send_after_reports(now, NodeResponse::Iq(reply), effects);
        } else {
            self.hosts.send(reply, effects);
        }
    }

    /// Sends a response as soon as no earlier report is unconfirmed.
    pub(super) fn send_after_reports(&mut self, now: Now, response: NodeResponse, effects: &mut Effects) {
        let bytes = response.size();
        for response in self.parked_responses.park(response, bytes, effects) {
            self.send_now(now, response, effects);
        }
    }

    /// Sends the responses whose reports were confirmed, or have timed out.
    pub(super) fn release_responses(&mut self, now: Now, effects: &mut Effects) {
        for response in self.parked_responses.take_ready(&self.delivery, effects) {
            self.send_now(now, response, effects);
        }
    }

    /// Sends all responses, because the node ends.
    pub(super) fn flush_responses(&mut self, now: Now, effects: &mut Effects) {
        for response in self.parked_responses.take_all() {
            self.send_now(now, response, effects);
        }
    }

    fn send_now(&mut self, now: Now, response: NodeResponse, effects: &mut Effects) {
        match response {
            NodeResponse::Iq(stanza) => self.hosts.send(stanza, effects),
            NodeResponse::Operator(request_id, stanza) => {
                effects.reply(request_id, CommandReply::Response(stanza))
            }
            NodeResponse::LastItem { id, item, to } => self.deliver_last(now, &id, &item, to, effects),
        }
    }
}

fn is_publication(request: &Stanza) -> bool {
    let Some(payload) = request.payload() else { return false };
    action_element(&payload).is_some_and(|action| action.name() == "publish")
}
