//! Requests of operators to a remote domain, on whichever member its entity is: to show its connections, to connect,
//! and to disconnect.

use super::RemoteDomain;
use super::connections::served_domain;
use super::link::{RemoteLink, RemoteLinkState};
use super::peer_connection::PeerConnection;
use stentor_engine::{CommandReply, Effects, Now};
use stentor_entity_core::protocol::remote::{self, ConnectRemote, RemoteLinkList, RemoteLinkRequest};
use stentor_entity_core::protocol::{InternalElement, IqPayload};
use stentor_xmpp::{Stanza, StanzaCondition};

impl RemoteDomain {
    /// Handles an operator's request, and responds with the resulting state.
    pub(super) fn handle_admin_request(
        &mut self,
        now: Now,
        request: &Stanza,
        effects: &mut Effects,
    ) -> CommandReply {
        let Some(link_request) = RemoteLinkRequest::decode(request.payload().as_ref()) else {
            return CommandReply::NotFound;
        };
        match &link_request {
            RemoteLinkRequest::ConnectRemote(ConnectRemote { from })
                if !self.is_component() && !self.hosts.serves(self.domain.as_str()) =>
            {
                if !self.hosts.serves(from) {
                    let error = request.error_reply(StanzaCondition::ItemNotFound.into());
                    return error.map_or(CommandReply::NotFound, CommandReply::Response);
                }
                let link = self.links.entry(from.as_str().into()).or_default();
                link.resume();
                if matches!(link.state, RemoteLinkState::Idle) {
                    self.connect(from, effects);
                }
                self.retry_paused_links(effects);
            }
            RemoteLinkRequest::CloseRemoteLinks(_) => {
                self.close_all(effects);
                let is_component = self.is_component();
                for link in self.links.values_mut() {
                    // A stream that the other server opened is still offered. Its messages would be sent there again.
                    if !is_component
                        && matches!(
                            &link.state,
                            RemoteLinkState::Open(PeerConnection { session: Some(_), .. })
                        )
                    {
                        continue;
                    }
                    link.requeue_in_flight();
                    link.state = RemoteLinkState::Idle;
                }
            }
            _ => {}
        }
        let is_component = self.is_component();
        let all = self.links.iter().map(|(from, link)| link.describe(now, served_domain(from), is_component));
        let mut all: Vec<_> = all.collect();
        // A component's link opens only with the first stanza for it.
        if is_component && !self.offers.is_empty() && all.iter().all(|link| link.state != "open") {
            all.push(remote::RemoteLinkInfo {
                state: "open".into(),
                ..RemoteLink::default().describe(now, self.domain.as_str(), true)
            });
        }
        CommandReply::Response(request.result_reply(Some(&RemoteLinkList { all }.to_element())))
    }

    /// Ends the pauses of all links. Those with queued stanzas connect before the response, so that the operator's
    /// command waits for their result.
    fn retry_paused_links(&mut self, effects: &mut Effects) {
        let mut senders = Vec::new();
        for (from, link) in &mut self.links {
            if matches!(link.state, RemoteLinkState::Backoff { .. }) && !link.is_empty() {
                senders.push(from.clone());
            }
            link.resume();
        }
        for from in senders {
            self.connect(&from, effects);
        }
    }
}

impl RemoteLink {
    fn describe(&self, now: Now, from: &str, is_component: bool) -> remote::RemoteLinkInfo {
        let (state, in_flight) = match &self.state {
            RemoteLinkState::Idle => ("idle", 0),
            RemoteLinkState::Connecting(_) => ("connecting", 0),
            RemoteLinkState::Open(open) => ("open", open.in_flight.len()),
            RemoteLinkState::Backoff { .. } => ("away", 0),
        };
        let (seconds, why) = match &self.state {
            // Components connect by themselves.
            RemoteLinkState::Backoff { until, why, .. } => (
                (!is_component).then(|| until.saturating_sub(now.monotonic).div_ceil(1_000)),
                why.text.as_deref().unwrap_or(why.condition.name()),
            ),
            _ => (None, ""),
        };
        let waiting = (self.waiting.len() + in_flight) as u64;
        remote::RemoteLinkInfo { from: from.into(), state: state.into(), waiting, seconds, why: why.into() }
    }
}
